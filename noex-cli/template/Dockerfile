# Build it in this folder: {{docker build}}
# It needs Cargo.lock, which `cargo dev` or `cargo generate-lockfile` writes.

FROM rust:{{rust}}-slim-trixie AS build
WORKDIR /source/{{name}}
# These lines supply noex and its program. On Kubernetes, the preStop hook of a pod uses that.
{{install noex}}
COPY . .
RUN cargo build --release --locked && cp target/release/{{name}} /service

FROM debian:trixie-slim
# This image has no certificate authorities, which `sslmode=verify-full` and HTTPS clients need.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates \
    && rm -r /var/lib/apt/lists/*
COPY --from=build /service /service
COPY --from=build /cli/bin/noex /noex
USER 10001:10001
ENV HTTP_ADDR=0.0.0.0:3000
# Idle durable entities are stopped before they fill the memory of the container.
ENV NOEX_MEMORY_LIMIT=80%
# Requests, other nodes, and health and metrics.
EXPOSE 3000 4369 9464
# Without a shell in between, the program receives SIGTERM and can stop in order.
ENTRYPOINT ["/service"]
