apiVersion: batch/v1
kind: CronJob
metadata:
  name: leasehold-backup
  labels: {app.kubernetes.io/name: leasehold-backup}
spec:
  schedule: "17 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 3600 # a job that hangs would hold up all later ones
      template:
        metadata:
          labels: {app.kubernetes.io/name: leasehold-backup}
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            fsGroup: 65532
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              image: leasehold
              args:
                - snapshot
                - backup
                - /backups
                - --keep=7
                - --cluster=leasehold-grpc
                - --cluster-cert=/etc/leasehold/backup.pem
                - --cluster-key=/etc/leasehold/backup.key
                - --cluster-ca=/etc/leasehold/cluster-ca.pem
              resources:
                requests: {cpu: 50m, memory: 128Mi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              volumeMounts:
                - {name: tls, mountPath: /etc/leasehold, readOnly: true}
                - {name: backups, mountPath: /backups}
          volumes:
            - {name: tls, secret: {secretName: leasehold-backup, defaultMode: 0440}}
            - {name: backups, persistentVolumeClaim: {claimName: leasehold-backup}}
---
# Give it a storageClassName whose volumes outlive the machines.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: leasehold-backup
  labels: {app.kubernetes.io/name: leasehold-backup}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Gi}
