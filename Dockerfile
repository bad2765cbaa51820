# Builds a minimal Holdfast image. docker-compose.yml runs a five-node cluster from it.
#
#   docker build --tag holdfast .
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X main.version=${VERSION}" -o /out/holdfast ./cmd/holdfast \
 && mkdir /out/data

FROM scratch
COPY --from=build /out/holdfast /holdfast
# Root certificates for verifying --vault-address when --vault-ca is not set.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
# A volume mounted here inherits this owner, so the server can run unprivileged.
COPY --from=build --chown=65532:65532 /out/data /data
USER 65532:65532
# Use /data or directories in it as drives, as in "server /data". The server writes nowhere else, so
# the root file system can be read-only.
ENV HOLDFAST_CERTS_DIR=/data/certs
VOLUME /data
EXPOSE 9000 9001 9002
# Check liveness rather than readiness. Some orchestrators restart unhealthy containers, which does
# not help a node that is waiting for its peers.
HEALTHCHECK --start-period=30s --interval=15s --timeout=6s CMD ["/holdfast", "health", "live"]
ENTRYPOINT ["/holdfast"]
CMD ["server"]
