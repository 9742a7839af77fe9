# Nodes answer DHCPv4 leasequery, too. Set leasequery.server_id_ipv4 in leasehold.yaml to the address of the service.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: StatefulSet, name: leasehold}
    patch: |
      - {op: add, path: /spec/template/spec/containers/0/args/-, value: "--set=leasequery.listen_ipv4=0.0.0.0:67"}
