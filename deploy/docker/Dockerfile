# syntax=docker/dockerfile:1
# `docker build -f deploy/docker/Dockerfile -t quartet:0.9.0 .` in the clone's root makes an image with this one program.

FROM rust:1.100-bookworm AS build
RUN apt-get update \
 && apt-get install -y --no-install-recommends libclang-dev python3 \
 && rm -rf /var/lib/apt/lists/*
WORKDIR /quartet
COPY . .
# RocksDB is compiled once: the builder's cache keeps its objects.
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/target \
    --mount=type=cache,target=/root/.cache/quartet \
    CARGO_TARGET_DIR=/target OPENSSL_NO_VENDOR=0 cargo build --release --locked -p quartet \
 && strip -o /usr/local/bin/quartet /target/release/quartet \
 && deploy/release/components.py /usr/local/bin/quartet /usr/local/share/doc/quartet \
 && cp LICENSE /usr/local/share/doc/quartet

FROM debian:bookworm-20251103-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends ca-certificates \
 && rm -rf /var/lib/apt/lists/* \
 && groupadd --gid 10001 quartet \
 && useradd --uid 10001 --gid quartet --home-dir /var/lib/quartet --shell /usr/sbin/nologin quartet \
 && install -d -o quartet -g quartet /var/lib/quartet /var/lib/quartet-metrics \
 && install -d -m 0700 -o quartet -g quartet /var/lib/quartet-key
COPY --from=build /usr/local/bin/quartet /usr/local/bin/quartet
COPY --from=build /usr/local/share/doc/quartet /usr/local/share/doc/quartet
COPY deploy/docker/quartet.toml /etc/quartet/config/quartet.toml
USER 10001:10001
# Commands in the container find the node with this.
ENV QUARTET_CONFIG=/etc/quartet/config/quartet.toml
VOLUME /var/lib/quartet
# MQTT, MQTT over WebSocket, probes and metrics.
EXPOSE 1883 8083 9884
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=3s --start-period=60s CMD ["quartet", "healthcheck", "--config", "/etc/quartet/config/quartet.toml"]
ENTRYPOINT ["quartet"]
CMD ["server", "--config", "/etc/quartet/config/quartet.toml"]
