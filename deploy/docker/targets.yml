# The brokers of compose.yaml, for Prometheus.
- targets: ["varve-1:9644", "varve-2:9644", "varve-3:9644"]
