# Image for the chordsim Jobs. Build it with: docker build -f deploy/kubernetes/Dockerfile -t chordsim:latest .
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags=-s -o /chordsim ./cmd/chordsim

FROM scratch
COPY --from=build /chordsim /chordsim
USER 65532:65532
ENTRYPOINT ["/chordsim"]
