# Scrapes the brokers listed in targets.yml. Prometheus reloads that file when it changes.
global:
  evaluation_interval: 15s
rule_files:
  - alerts.yml
scrape_configs:
  - job_name: varve
    # The alerts need a scrape at least once a minute.
    scrape_interval: 15s
    file_sd_configs:
      - files: [targets.yml]
