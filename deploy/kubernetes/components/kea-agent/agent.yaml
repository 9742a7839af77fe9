- op: add
  path: /spec/template/metadata/labels/leasehold~1agent # for Prometheus
  value: kea
- op: add
  path: /spec/template/spec/containers/-
  value: # no readiness probe: an outage of the cluster would take Kea out of its service
    name: leasehold-feed
    image: leasehold
    args: [feed, --config=/etc/leasehold/feed.yaml]
    ports:
      - {name: leasehold-feed, containerPort: 5474, protocol: TCP}
    resources:
      requests: {cpu: 50m, memory: 128Mi}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
    volumeMounts: # whole folders, without subPath: Kea replaces its lease file
      - {name: leases, mountPath: /var/lib/kea, readOnly: true}
      - {name: kea, mountPath: /etc/kea, readOnly: true}
      - {name: leasehold-feed, mountPath: /etc/leasehold, readOnly: true}
- op: add
  path: /spec/template/spec/volumes/-
  value:
    name: leasehold-feed
    projected:
      defaultMode: 288 # 0440
      sources:
        - configMap: {name: leasehold-kea-agent}
        - secret: {name: leasehold-kea-agent}
