apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: leasehold-archive
  labels: {app.kubernetes.io/name: leasehold-archive}
spec:
  serviceName: leasehold-archive
  selector:
    matchLabels: {app.kubernetes.io/name: leasehold-archive}
  template:
    metadata:
      labels: {app.kubernetes.io/name: leasehold-archive}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: archive
          image: leasehold
          args:
            - archive
            - --keep=DURATION # such as 180d; there is no default, because this is personal data
            - --cluster=leasehold-grpc
            - --cluster-cert=/etc/leasehold/archive.pem
            - --cluster-key=/etc/leasehold/archive.key
            - --cluster-ca=/etc/leasehold/cluster-ca.pem
          env:
            - {name: SQLITE_TMPDIR, value: /var/lib/leasehold-archive}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tls, mountPath: /etc/leasehold, readOnly: true}
            - {name: history, mountPath: /var/lib/leasehold-archive}
      volumes:
        - {name: tls, secret: {secretName: leasehold-archive, defaultMode: 0440}}
  volumeClaimTemplates:
    - metadata: {name: history}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
