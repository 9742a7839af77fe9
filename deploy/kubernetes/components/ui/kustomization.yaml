# The web page for a team, over TLS and with a password (docs/ui.md).
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [deployment.yaml]
