# An encrypted ring of three servers, for trying Chord on one machine. Run in this directory:
#
#   openssl rand -hex 32 >secret
#   docker compose up --detach
#   docker compose exec one chord put hello world
name: chord

x-server: &server
  image: chord:latest
  build: {context: ../.., dockerfile: deploy/Dockerfile}
  command:
    - --data=/data/chord
    - --listen=:7400
    - --resp-single=:6479 # for Redis clients in other containers; they need TLS and a token
    - --secret-file=/run/secrets/chord
    - --bootstrap-expect=3
    - --join=dns://one,dns://two,dns://three
  secrets: [chord]
  restart: unless-stopped
  stop_grace_period: 1m # must exceed --stop-timeout

services:
  one:
    <<: *server
    environment: {CHORDD_ADVERTISE: "one:7400", CHORD_CONTEXT: /run/secrets/chord}
    volumes: ["one:/data"]
  two:
    <<: *server
    environment: {CHORDD_ADVERTISE: "two:7400", CHORD_CONTEXT: /run/secrets/chord}
    volumes: ["two:/data"]
  three:
    <<: *server
    environment: {CHORDD_ADVERTISE: "three:7400", CHORD_CONTEXT: /run/secrets/chord}
    volumes: ["three:/data"]

secrets:
  chord: {file: ./secret} # must be readable by user 65532, which runs the servers

volumes: {one: {}, two: {}, three: {}}
