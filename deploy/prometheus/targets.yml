# List each broker's http.address, in a form that Prometheus can reach.
# Give each further cluster an entry with a label of its own, such as `labels: {env: staging}`.
- targets: ["127.0.0.1:9644"]
