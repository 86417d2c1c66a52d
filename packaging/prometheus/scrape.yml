# Add this to scrape_configs in prometheus.yml.
- job_name: ddhcp
  scrape_interval: 15s
  # If reading requires a token:
  # authorization: {credentials_file: /etc/prometheus/ddhcp.token}
  static_configs:
    - targets: ["127.0.0.1:8067"]
