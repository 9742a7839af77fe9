# Adds an agent to each StatefulSet or Deployment with the label leasehold/agent=kea. kea.yaml, two folders up, shows what such a pod needs.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configMapGenerator:
  - name: leasehold-kea-agent
    files: [feed.yaml]
patches:
  - target: {kind: StatefulSet|Deployment, labelSelector: leasehold/agent=kea}
    path: agent.yaml
