# Records who had which address (docs/history.md).
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [statefulset.yaml]
