apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: leasehold
  labels: {app.kubernetes.io/name: leasehold}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: leasehold}
  podMetricsEndpoints:
    - port: http
      scheme: https
      tlsConfig:
        serverName: leasehold-nodes # pods are asked by address; each node's certificate has this name
        ca: {secret: {name: leasehold-monitoring, key: cluster-ca.pem}}
        cert: {secret: {name: leasehold-monitoring, key: prometheus.pem}}
        keySecret: {name: leasehold-monitoring, key: prometheus.key}
      relabelings: # the labels that the alerts and the dashboard use
        - {targetLabel: job, replacement: leasehold}
        - {targetLabel: cluster, sourceLabels: [__meta_kubernetes_namespace]}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: leasehold-feed
  labels: {app.kubernetes.io/name: leasehold}
spec:
  selector:
    matchExpressions: [{key: leasehold/agent, operator: Exists}]
  podMetricsEndpoints:
    - port: leasehold-feed
      relabelings: # the labels that the alerts and the dashboard use
        - {targetLabel: job, replacement: leasehold-feed}
        - {targetLabel: cluster, sourceLabels: [__meta_kubernetes_namespace]}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
