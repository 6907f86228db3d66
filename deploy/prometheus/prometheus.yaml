# An example configuration: one job for all five services, on any number of machines.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yaml

scrape_configs:
  - job_name: control-plane
    # `controlplane up` writes the addresses of its services to this file.
    file_sd_configs:
      - files: [".control-plane/run/prometheus.json"]
    # In other deployments, use each service's CONTROL_PLANE_LISTEN address:
    # static_configs:
    #   - targets: ["intake:8080", "planner:8080", "verifier:8080", "executor:8080", "projector:8080"]
