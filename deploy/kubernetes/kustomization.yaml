# A cluster of three nodes: kubectl apply -k deploy/kubernetes (docs/containers.md).
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - statefulset.yaml
  - services.yaml
  # - kea.yaml # for kea-agent

# To turn one on, uncomment each line of this file that has its name.
components:
  # - components/dhcpv4
  # - components/kea-agent
  # - components/backup
  # - components/monitoring
  # - components/archive
  # - components/ui

images:
  - {name: leasehold, newName: registry.example.net/leasehold, newTag: v1.2.3} # never latest: a pod that restarts would change its version alone

# Each change gives the ConfigMap another name. So the nodes restart with it, one after the other.
configMapGenerator:
  - name: leasehold
    files: [leasehold.yaml]

# The Secret keeps its name: nodes read new certificates and keys while they run. cluster-ca.key does not belong here.
secretGenerator:
  - name: leasehold-tls
    options: {disableNameSuffixHash: true}
    files:
      - cluster-tls/cluster-ca.pem
      - cluster-tls/gossip.keys
      - cluster-tls/leasehold-0.pem
      - cluster-tls/leasehold-0.key
      - cluster-tls/leasehold-1.pem
      - cluster-tls/leasehold-1.key
      - cluster-tls/leasehold-2.pem
      - cluster-tls/leasehold-2.key
  # - {name: leasehold-kea-agent, options: {disableNameSuffixHash: true}, files: [cluster-tls/cluster-ca.pem, cluster-tls/kea.pem, cluster-tls/kea.key]}
  # - {name: leasehold-backup, options: {disableNameSuffixHash: true}, files: [cluster-tls/cluster-ca.pem, cluster-tls/backup.pem, cluster-tls/backup.key]}
  # - {name: leasehold-monitoring, options: {disableNameSuffixHash: true}, files: [cluster-tls/cluster-ca.pem, cluster-tls/prometheus.pem, cluster-tls/prometheus.key]}
  # - {name: leasehold-archive, options: {disableNameSuffixHash: true}, files: [cluster-tls/cluster-ca.pem, cluster-tls/archive.pem, cluster-tls/archive.key]}
  # - {name: leasehold-ui, options: {disableNameSuffixHash: true}, files: [cluster-tls/cluster-ca.pem, cluster-tls/ui.pem, cluster-tls/ui.key, cluster-tls/page.pem, cluster-tls/page.key, cluster-tls/token]}
