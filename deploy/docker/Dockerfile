# The image of the broker and the command line; see docs/operations/containers.md. From the repository's root:
#   docker build -f deploy/docker/Dockerfile -t varve:0.5.0 .
# Add --build-context packages=build/packages to use the output of scripts/package instead of compiling.

FROM debian:12-slim AS build
WORKDIR /varve
COPY scripts/install-packages scripts/
RUN scripts/install-packages build package
COPY . .
# The commit that --version prints, because the build context has no git history.
ARG VARVE_COMMIT
RUN scripts/package --only deb --out /packages

FROM scratch AS packages
COPY --from=build /packages/ /

FROM debian:12-slim
LABEL org.opencontainers.image.title="varve" org.opencontainers.image.licenses="Apache-2.0"
# The user gets a fixed id before the package would choose one, so that volumes outlive the image.
# The libraries come from apt, where vulnerability scanners find them.
# hadolint ignore=DL3008
RUN --mount=type=bind,from=packages,target=/packages \
    groupadd --gid 10001 varve \
 && useradd --uid 10001 --gid 10001 --home-dir /var/lib/varve --shell /usr/sbin/nologin --no-log-init varve \
 && install -d -o varve -g varve -m 0700 /var/lib/varve \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends curl systemd-standalone-sysusers \
      /packages/varve-server_*.deb /packages/varve-cli_*.deb /packages/libvarve0_*.deb \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/*
COPY deploy/docker/healthcheck.sh /usr/local/bin/varve-healthcheck

# With these addresses the broker starts only if it requires logins or VARVE_SECURITY_ALLOW_ANONYMOUS is true.
ENV VARVE_DATA_DIR=/var/lib/varve \
    VARVE_GRPC_ADDRESS=0.0.0.0:9640 \
    VARVE_HTTP_ADDRESS=0.0.0.0:9644 \
    VARVE_KAFKA_ADDRESS=0.0.0.0:9092 \
    VARVE_AMQP_ADDRESS=0.0.0.0:5672
USER 10001:10001
VOLUME /var/lib/varve
EXPOSE 5672 9092 9640 9641 9644
HEALTHCHECK --interval=10s --timeout=5s --start-period=2m CMD ["varve-healthcheck"]
ENTRYPOINT ["varved"]
