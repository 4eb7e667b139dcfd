# Three nodes behind HAProxy, watched by Prometheus and Grafana: `docker compose -f deploy/docker/compose.yaml up --build --wait`.
# MQTT at port 1883, WebSocket at 8083, Grafana at http://localhost:3000. For trying, on one machine: nothing is encrypted.
# Clients need no password, so only this machine can connect. local.yaml has the same cluster with the console, and without monitoring.
name: quartet

x-node: &node
  image: quartet:0.9.0
  # node-1 builds the image for all three. No registry has it.
  pull_policy: never
  entrypoint: [sh, /etc/quartet/start-node.sh]
  restart: unless-stopped
  # More than node.drain_wait and limits.shutdown_timeout together.
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits:
    nofile: 200000

services:
  node-1:
    <<: *node
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    environment:
      QUARTET__NODE__NAME: node-1
    volumes:
      - ./node.toml:/etc/quartet/config/quartet.toml:ro
      - node-1:/var/lib/quartet
      - key:/var/lib/quartet-key
      - ./start-node.sh:/etc/quartet/start-node.sh:ro
      - metrics-token:/var/lib/quartet-metrics

  node-2:
    <<: *node
    environment:
      QUARTET__NODE__NAME: node-2
    volumes:
      - ./node.toml:/etc/quartet/config/quartet.toml:ro
      - node-2:/var/lib/quartet
      - key:/var/lib/quartet-key
      - ./start-node.sh:/etc/quartet/start-node.sh:ro
      - metrics-token:/var/lib/quartet-metrics

  node-3:
    <<: *node
    environment:
      QUARTET__NODE__NAME: node-3
    volumes:
      - ./node.toml:/etc/quartet/config/quartet.toml:ro
      - node-3:/var/lib/quartet
      - key:/var/lib/quartet-key
      - ./start-node.sh:/etc/quartet/start-node.sh:ro
      - metrics-token:/var/lib/quartet-metrics

  balancer:
    image: haproxy:3.2-alpine
    restart: unless-stopped
    depends_on: [node-1, node-2, node-3]
    ports: ["127.0.0.1:1883:1883", "127.0.0.1:8083:8083"]
    volumes: [./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro]

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    depends_on: [node-1, node-2, node-3]
    volumes:
      - metrics-token:/etc/prometheus/metrics:ro
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/quartet.rules.yml:/etc/prometheus/quartet.rules.yml:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.3.0
    restart: unless-stopped
    depends_on: [prometheus]
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/quartet.json
    volumes:
      - ./grafana.yml:/etc/grafana/provisioning/datasources/quartet.yml:ro
      - ../grafana/quartet.json:/etc/grafana/dashboards/quartet.json:ro
      - grafana:/var/lib/grafana

volumes:
  key:
  metrics-token:
  node-1:
  node-2:
  node-3:
  prometheus:
  grafana:
