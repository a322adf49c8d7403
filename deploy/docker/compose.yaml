# Three brokers, Prometheus and Grafana for development; see docs/operations/containers.md.
#   docker compose -f deploy/docker/compose.yaml up
# There are no logins, so every port is published on loopback only.
name: varve

x-broker: &broker
  image: varve:0.9.0
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  stop_grace_period: 90s

# Other containers use the image's listeners, varve-N:9640 and varve-N:9092. The published ports lead to the
# external listeners, which advertise 127.0.0.1 to programs on the host.
x-settings: &settings
  VARVE_PEER_ADDRESS: 0.0.0.0:9641
  VARVE_EXTERNAL_GRPC_ADDRESS: 0.0.0.0:9642
  VARVE_EXTERNAL_KAFKA_ADDRESS: 0.0.0.0:9094
  VARVE_BOOTSTRAP_NODES: 1@varve-1:9641, 2@varve-2:9641, 3@varve-3:9641
  VARVE_SECURITY_ALLOW_ANONYMOUS: "true"
  VARVE_SERVER: varve-1:9640,varve-2:9640,varve-3:9640  # for the command line

services:
  varve-1:
    <<: *broker
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    volumes: ["data-1:/var/lib/varve"]
    ports: ["127.0.0.1:9640:9642", "127.0.0.1:9092:9094", "127.0.0.1:5672:5672", "127.0.0.1:9644:9644"]
    environment:
      <<: *settings
      VARVE_NODE_ID: "1"
      VARVE_PEER_ADVERTISE: varve-1:9641
      VARVE_ADVERTISE: varve-1:9640
      VARVE_KAFKA_ADVERTISE: varve-1:9092
      VARVE_EXTERNAL_GRPC_ADVERTISE: 127.0.0.1:9640
      VARVE_EXTERNAL_KAFKA_ADVERTISE: 127.0.0.1:9092

  varve-2:
    <<: *broker
    volumes: ["data-2:/var/lib/varve"]
    ports: ["127.0.0.1:9650:9642", "127.0.0.1:9093:9094", "127.0.0.1:5673:5672", "127.0.0.1:9654:9644"]
    environment:
      <<: *settings
      VARVE_NODE_ID: "2"
      VARVE_PEER_ADVERTISE: varve-2:9641
      VARVE_ADVERTISE: varve-2:9640
      VARVE_KAFKA_ADVERTISE: varve-2:9092
      VARVE_EXTERNAL_GRPC_ADVERTISE: 127.0.0.1:9650
      VARVE_EXTERNAL_KAFKA_ADVERTISE: 127.0.0.1:9093

  varve-3:
    <<: *broker
    volumes: ["data-3:/var/lib/varve"]
    ports: ["127.0.0.1:9660:9642", "127.0.0.1:9094:9094", "127.0.0.1:5674:5672", "127.0.0.1:9664:9644"]
    environment:
      <<: *settings
      VARVE_NODE_ID: "3"
      VARVE_PEER_ADVERTISE: varve-3:9641
      VARVE_ADVERTISE: varve-3:9640
      VARVE_KAFKA_ADVERTISE: varve-3:9092
      VARVE_EXTERNAL_GRPC_ADVERTISE: 127.0.0.1:9660
      VARVE_EXTERNAL_KAFKA_ADVERTISE: 127.0.0.1:9094

  prometheus:
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ../prometheus/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/alerts.yml:/etc/prometheus/alerts.yml:ro
      - ./targets.yml:/etc/prometheus/targets.yml:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/varve.json
    volumes:
      - ./grafana/datasource.yaml:/etc/grafana/provisioning/datasources/varve.yaml:ro
      - ./grafana/dashboards.yaml:/etc/grafana/provisioning/dashboards/varve.yaml:ro
      - ../grafana/varve.json:/etc/grafana/dashboards/varve.json:ro

volumes:
  data-1:
  data-2:
  data-3:
  prometheus:
