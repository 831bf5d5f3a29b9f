# An encrypted ring of three servers, for trying Chord on one machine. Run in this directory:
#
#   openssl rand -hex 32 >secret
#   chmod 400 secret
#   sudo chown 65532 secret
#   docker compose up --detach --build
#   docker compose exec one chord put hello world --wait 1m
#
# The servers run as user 65532. No port is published. Redis clients in other containers connect to one:6479, and need
# TLS and a token:
#
#   docker compose exec -T one chordd authority >ring.pem
#   docker compose exec -T one chordd token --for client:web --all --ttl never
name: chord

x-server: &server
  image: chord:latest
  build: {context: ../.., dockerfile: deploy/Dockerfile}
  command:
    - --data=/data/chord
    - --listen=:7400
    - --resp-single=:6479
    - --bootstrap-expect=3
    - --join=dns://one,dns://two,dns://three
  secrets: [chord]
  restart: unless-stopped
  stop_grace_period: 1m # must exceed --stop-timeout

# Unlike a flag of the server, these variables also apply to the commands that "docker compose exec" runs.
x-secret: &secret
  CHORDD_SECRET_FILE: /run/secrets/chord
  CHORD_CONTEXT: /run/secrets/chord

services:
  one:
    <<: *server
    environment: {<<: *secret, CHORDD_ADVERTISE: "one:7400"}
    volumes: ["one:/data"]
  two:
    <<: *server
    environment: {<<: *secret, CHORDD_ADVERTISE: "two:7400"}
    volumes: ["two:/data"]
  three:
    <<: *server
    environment: {<<: *secret, CHORDD_ADVERTISE: "three:7400"}
    volumes: ["three:/data"]

secrets:
  chord: {file: ./secret}

volumes: {one: {}, two: {}, three: {}}
