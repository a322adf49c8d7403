# Three brokers, Prometheus and Grafana for development; see docs/operations/containers.md.
#   docker compose -f deploy/docker/compose.yaml up
# There are no logins, so every port is published on loopback only.
name: varve

x-broker: &broker
  image: varve:0.1.0
  pull_policy: never
  network_mode: service:brokers
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  stop_grace_period: 90s

x-settings: &settings
  VARVE_BOOTSTRAP_NODES: 1@127.0.0.1:9641, 2@127.0.0.1:9651, 3@127.0.0.1:9661
  VARVE_SECURITY_ALLOW_ANONYMOUS: "true"
  VARVE_SERVER: 127.0.0.1:9640,127.0.0.1:9650,127.0.0.1:9660  # for the command line

services:
  # This idle container holds the network that the brokers share. A broker advertises one address to all clients,
  # and this way 127.0.0.1:PORT is right both on the host and in each broker's container.
  brokers:
    image: varve:0.1.0
    pull_policy: never
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    entrypoint: [sleep, infinity]
    init: true
    restart: unless-stopped
    healthcheck:
      disable: true
    ports:
      - 127.0.0.1:5672-5674:5672-5674
      - 127.0.0.1:9092-9094:9092-9094
      - 127.0.0.1:9640:9640
      - 127.0.0.1:9650:9650
      - 127.0.0.1:9660:9660
      - 127.0.0.1:9644:9644
      - 127.0.0.1:9654:9654
      - 127.0.0.1:9664:9664

  varve-1:
    <<: *broker
    volumes: ["data-1:/var/lib/varve"]
    environment:
      <<: *settings
      VARVE_NODE_ID: "1"
      VARVE_GRPC_ADDRESS: 0.0.0.0:9640
      VARVE_PEER_ADDRESS: 127.0.0.1:9641
      VARVE_HTTP_ADDRESS: 0.0.0.0:9644
      VARVE_KAFKA_ADDRESS: 0.0.0.0:9092
      VARVE_AMQP_ADDRESS: 0.0.0.0:5672
      VARVE_ADVERTISE: ${ADVERTISED_HOST:-127.0.0.1}:9640
      VARVE_KAFKA_ADVERTISE: ${ADVERTISED_HOST:-127.0.0.1}:9092

  varve-2:
    <<: *broker
    volumes: ["data-2:/var/lib/varve"]
    environment:
      <<: *settings
      VARVE_NODE_ID: "2"
      VARVE_GRPC_ADDRESS: 0.0.0.0:9650
      VARVE_PEER_ADDRESS: 127.0.0.1:9651
      VARVE_HTTP_ADDRESS: 0.0.0.0:9654
      VARVE_KAFKA_ADDRESS: 0.0.0.0:9093
      VARVE_AMQP_ADDRESS: 0.0.0.0:5673
      VARVE_ADVERTISE: ${ADVERTISED_HOST:-127.0.0.1}:9650
      VARVE_KAFKA_ADVERTISE: ${ADVERTISED_HOST:-127.0.0.1}:9093

  varve-3:
    <<: *broker
    volumes: ["data-3:/var/lib/varve"]
    environment:
      <<: *settings
      VARVE_NODE_ID: "3"
      VARVE_GRPC_ADDRESS: 0.0.0.0:9660
      VARVE_PEER_ADDRESS: 127.0.0.1:9661
      VARVE_HTTP_ADDRESS: 0.0.0.0:9664
      VARVE_KAFKA_ADDRESS: 0.0.0.0:9094
      VARVE_AMQP_ADDRESS: 0.0.0.0:5674
      VARVE_ADVERTISE: ${ADVERTISED_HOST:-127.0.0.1}:9660
      VARVE_KAFKA_ADVERTISE: ${ADVERTISED_HOST:-127.0.0.1}:9094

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
