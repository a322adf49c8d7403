# The brokers of compose.yaml, for Prometheus.
- targets: ["brokers:9644", "brokers:9654", "brokers:9664"]
