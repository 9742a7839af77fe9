# For the Prometheus Operator: it scrapes nodes and agents, and gets the alerts.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [podmonitors.yaml, alerts.yaml]
