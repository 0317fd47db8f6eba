# Scrapes a cluster of agents. Install it as /etc/prometheus/prometheus.yml, with alerts.yaml beside it.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  # The alerts and the dashboard expect one job per cluster. The alerts expect the name `tidings`.
  - job_name: tidings
    # A copy of the agents' read-only token. In Kubernetes, mount the secret tidings-read-token.
    authorization: {credentials_file: /etc/prometheus/tidings-token}
    static_configs:
      - targets: ["node1.example:8000", "node2.example:8000", "node3.example:8000"]
    # In Kubernetes, where the headless service resolves to all pods, replace static_configs with:
    # dns_sd_configs:
    #   - {names: [tidings.default.svc.cluster.local], type: A, port: 8000}
