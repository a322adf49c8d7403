# Alerts that wait for many hours. At the interval of alerts_test.yml these cases would be slow.
rule_files: [../../deploy/prometheus/alerts.yml]
evaluation_interval: 1h
tests:
  - name: VarveLongMaintenance fires
    interval: 1h
    input_series:
      - {series: 'varve_conditions{job="varve", instance="b1", code="in_maintenance", level="warning"}', values: '1x13'}
    alert_rule_test:
      - {eval_time: 11h, alertname: VarveLongMaintenance, exp_alerts: []}
      - eval_time: 12h
        alertname: VarveLongMaintenance
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: 'maintenance has been on for 12 hours'
              runbook: docs/operations/alerts.md#varvelongmaintenance
