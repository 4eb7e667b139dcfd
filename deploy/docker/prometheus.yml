global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [quartet.rules.yml]
scrape_configs:
  - job_name: quartet
    # The token of http.metrics_token. Without it, a cluster with tenants shows no names of tenants, links, streams or queues.
    authorization:
      credentials_file: metrics/token
    static_configs:
      - targets: ["node-1:9884", "node-2:9884", "node-3:9884"]
