# Put this into the configuration of Prometheus, with the http addresses of your cluster file. One job may list several clusters.
scrape_configs:
  - job_name: decree
    static_configs:
      - targets: ["10.0.1.1:7201", "10.0.2.1:7201", "10.0.3.1:7201"]

rule_files:
  - alerts.yaml
