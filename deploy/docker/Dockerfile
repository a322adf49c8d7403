# The image of the broker and the command line; see docs/operations/containers.md. From the repository's root:
#   docker build -f deploy/docker/Dockerfile -t varve:0.9.0 .
# Add --build-context packages=build/packages to use the tarball of scripts/package instead of compiling.

FROM docker.io/library/debian:13-slim AS build
COPY --from=docker.io/mambaorg/micromamba:2.3.2 /bin/micromamba /usr/local/bin/
WORKDIR /varve
COPY scripts/install-packages scripts/
RUN scripts/install-packages build package
COPY . .
# The commit that --version prints and the time of the files, because the build context has no git history.
ARG VARVE_COMMIT
ARG SOURCE_DATE_EPOCH
RUN scripts/package --only tar --libraries conda-forge --out /packages

FROM scratch AS packages
COPY --from=build /packages/ /

FROM docker.io/library/debian:13-slim
LABEL org.opencontainers.image.title="varve" org.opencontainers.image.licenses="Apache-2.0"
# The user has a fixed id, so that volumes outlive the image.
# hadolint ignore=DL3008
RUN groupadd --gid 10001 varve \
 && useradd --uid 10001 --gid 10001 --home-dir /var/lib/varve --shell /usr/sbin/nologin --no-log-init varve \
 && install -d -o varve -g varve -m 0700 /var/lib/varve \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends ca-certificates curl \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/*
# The files get the same paths as in the Debian packages.
RUN --mount=type=bind,from=packages,target=/packages \
    set -- /packages/varve-*-linux-"$(uname -m)".tar.gz \
 && if [ $# != 1 ] || [ ! -f "$1" ]; then \
      echo "the context 'packages' must hold one tarball for $(uname -m); run scripts/package --only tar" >&2; exit 1; \
    fi \
 && tar --extract --file "$1" --directory /usr --strip-components 1 --exclude 'libvarve-testing*' \
      --exclude include --exclude cmake --exclude pkgconfig --exclude systemd \
 && mv /usr/LICENSE /usr/share/doc/varve/ \
 && install -d /etc/varve
COPY deploy/docker/healthcheck.sh /usr/local/bin/varve-healthcheck

# These are only defaults, over which a configuration file wins. The broker reads /etc/varve/varved.yaml if it exists.
# With these addresses the broker starts only if it requires logins or VARVE_SECURITY_ALLOW_ANONYMOUS is true.
ENV VARVE_DEFAULT_CONFIG=/etc/varve/varved.yaml \
    VARVE_DEFAULT_DATA_DIR=/var/lib/varve \
    VARVE_DEFAULT_GRPC_ADDRESS=0.0.0.0:9640 \
    VARVE_DEFAULT_HTTP_ADDRESS=0.0.0.0:9644 \
    VARVE_DEFAULT_KAFKA_ADDRESS=0.0.0.0:9092 \
    VARVE_DEFAULT_AMQP_ADDRESS=0.0.0.0:5672
USER 10001:10001
VOLUME /var/lib/varve
EXPOSE 5672 9092 9640 9641 9644
HEALTHCHECK --interval=10s --timeout=5s --start-period=2m CMD ["varve-healthcheck"]
ENTRYPOINT ["varved"]
