apiVersion: apps/v1
kind: Deployment
metadata:
  name: leasehold-ui
  labels: {app.kubernetes.io/name: leasehold-ui}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: leasehold-ui}
  template:
    metadata:
      labels: {app.kubernetes.io/name: leasehold-ui}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: ui
          image: leasehold
          args:
            - ui
            - --listen=[::]:8547
            - --tls-cert=/etc/leasehold/page.pem
            - --tls-key=/etc/leasehold/page.key
            - --token-file=/etc/leasehold/token
            - --cluster=leasehold-grpc
            - --cluster-cert=/etc/leasehold/ui.pem
            - --cluster-key=/etc/leasehold/ui.key
            - --cluster-ca=/etc/leasehold/cluster-ca.pem
          ports:
            - {name: https, containerPort: 8547, protocol: TCP}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tls, mountPath: /etc/leasehold, readOnly: true}
      volumes:
        - {name: tls, secret: {secretName: leasehold-ui, defaultMode: 0440}}
---
apiVersion: v1
kind: Service
metadata:
  name: leasehold-ui
  labels: {app.kubernetes.io/name: leasehold-ui}
spec:
  selector: {app.kubernetes.io/name: leasehold-ui}
  ports:
    - {name: https, port: 8547, protocol: TCP}
