# Three nodes behind HAProxy, open only to this machine: `docker compose -f deploy/docker/local.yaml up --build --wait`.
# MQTT at localhost:1883, WebSocket at 8083, the console at http://localhost:9884/console/. For trying: nothing is encrypted.
name: quartet

# Docker forwards a published port from an address of its own network, so the console's clients do not seem to be on loopback.
x-console: &console
  QUARTET__HTTP__API__FROM: anywhere

services:
  node-1:
    extends: {file: compose.yaml, service: node-1}
    environment: *console
    ports: ["127.0.0.1:9884:9884"]

  node-2:
    extends: {file: compose.yaml, service: node-2}
    environment: *console
    ports: ["127.0.0.1:9885:9884"]

  node-3:
    extends: {file: compose.yaml, service: node-3}
    environment: *console
    ports: ["127.0.0.1:9886:9884"]

  balancer:
    image: haproxy:3.2-alpine
    restart: unless-stopped
    depends_on: [node-1, node-2, node-3]
    ports: ["127.0.0.1:1883:1883", "127.0.0.1:8083:8083"]
    volumes: [./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro]

volumes:
  key:
  metrics-token:
  node-1:
  node-2:
  node-3:
