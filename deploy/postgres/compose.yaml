# Adds a database to ../compose.yaml, and runs the durable auction. See ../README.md.
name: auction

x-node: &node
  build:
    args: { EXAMPLE: durable_auction, FEATURES: postgres }
  environment:
    NOEX_STORE: postgres://auction@database/auction
    PGPASSWORD: &password ${POSTGRES_PASSWORD:?generate one with openssl rand -hex 32}
  depends_on:
    database: { condition: service_healthy }

services:
  a: *node
  b: *node
  c: *node
  database:
    image: postgres:17
    environment:
      POSTGRES_USER: auction
      POSTGRES_DB: auction
      POSTGRES_PASSWORD: *password
    volumes: ["database:/var/lib/postgresql/data"]
    healthcheck:
      # Over TCP, because the temporary server that creates the database only has a Unix socket.
      test: pg_isready --host 127.0.0.1 --username auction
      interval: 2s
      start_period: 1m
    restart: unless-stopped

volumes:
  database: {}
