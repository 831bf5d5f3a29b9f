# Image with chordd and chord. Build it with: docker build -f deploy/Dockerfile -t chord:latest .
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags=-s -o /out/usr/bin/ ./cmd/chord ./cmd/chordd
RUN mkdir -m 700 /data && mkdir -m 1777 /out/tmp

FROM scratch
# Imports and exports need /tmp. It keeps its mode only if it is copied as a subdirectory.
COPY --from=build /out/ /
COPY --from=build --chown=65532:65532 /data /data
USER 65532:65532
WORKDIR /data
VOLUME /data
ENTRYPOINT ["/usr/bin/chordd"]
