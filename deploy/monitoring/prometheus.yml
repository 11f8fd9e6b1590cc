# A sample for Prometheus. Put in your own targets.
#
# alerts.yml and grafana.json need these job names, and the label
# baton_cluster on every target. For a further cluster, add targets with
# another value of that label.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: baton
    # Leaves out the names that have a successor.
    params:
      deprecated: ['0']
    # For nodes with http-tls-cert-key:
    #   scheme: https
    #   tls_config: {ca_file: /etc/prometheus/baton-ca.pem}
    # For nodes with http-token-file, unless they have http-open-metrics:
    #   authorization: {credentials_file: /etc/prometheus/baton-token}
    static_configs:
      # Each node's address in the setting `http`.
      - targets: ['node-1.example:7301', 'node-2.example:7301', 'node-3.example:7301']
        labels:
          baton_cluster: main

  - job_name: baton-relay
    # The same for relays with tls-cert or http-token-file.
    static_configs:
      # Each relay's `listen`, not that of a load balancer.
      - targets: ['relay-1.example:7401', 'relay-2.example:7401']
        labels:
          baton_cluster: main

  - job_name: baton-probe
    static_configs:
      # The address in `baton probe URL --listen`. Without one, remove this job.
      - targets: ['probe.example:7501']
        labels:
          baton_cluster: main
