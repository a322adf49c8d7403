# Scrapes the brokers listed in targets.yml. Prometheus reloads that file when it changes.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files:
  - alerts.yml
scrape_configs:
  - job_name: varve
    file_sd_configs:
      - files: [targets.yml]
