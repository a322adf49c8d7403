# List each broker's http.address, in a form that Prometheus can reach.
- targets: ["127.0.0.1:9644"]
