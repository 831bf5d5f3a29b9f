# Image with chordd and chord. Build it with: docker build -f deploy/Dockerfile -t chord:latest .
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags=-s -o /out/ ./cmd/chord ./cmd/chordd && mkdir -m 700 /data

FROM scratch
COPY --from=build /out/ /usr/bin/
COPY --from=build --chown=65532:65532 /data /data
USER 65532:65532
WORKDIR /data
VOLUME /data
ENTRYPOINT ["/usr/bin/chordd"]
