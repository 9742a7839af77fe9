# Jobs for a Prometheus in Kubernetes, without the Prometheus Operator (docs/containers.md). The label cluster is the namespace.
scrape_configs:
  - job_name: leasehold
    scheme: https
    tls_config: {cert_file: prometheus.pem, key_file: prometheus.key, ca_file: cluster-ca.pem, server_name: leasehold-nodes}
    kubernetes_sd_configs: [{role: pod, namespaces: {names: [default]}}]
    relabel_configs:
      - {action: keep, source_labels: [__meta_kubernetes_pod_label_app_kubernetes_io_name, __meta_kubernetes_pod_container_port_name], regex: leasehold;http}
      - &cluster {target_label: cluster, source_labels: [__meta_kubernetes_namespace]}
      - &instance {target_label: instance, source_labels: [__meta_kubernetes_pod_name]}
  - job_name: leasehold-feed
    kubernetes_sd_configs: [{role: pod, namespaces: {names: [default]}}]
    relabel_configs:
      - {action: keep, source_labels: [__meta_kubernetes_pod_container_port_name], regex: leasehold-feed}
      - *cluster
      - *instance
