# An example: put your own Kea here. components/kea-agent needs the label, fsGroup, and the volumes leases and kea.
apiVersion: apps/v1
kind: StatefulSet # a Deployment would start the new pod while the evicted one still writes leases
metadata:
  name: kea
  labels: {leasehold/agent: kea}
spec:
  serviceName: kea
  selector:
    matchLabels: {app.kubernetes.io/name: kea}
  template:
    metadata:
      labels: {app.kubernetes.io/name: kea}
    spec:
      automountServiceAccountToken: false
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      securityContext: {fsGroup: 65532} # any group: by it the agent reads the leases and its key
      containers:
        - name: kea
          image: registry.example.net/kea-dhcp4:v1.2.3
          command: [kea-dhcp4, -c, /etc/kea/kea-dhcp4.conf]
          volumeMounts:
            - {name: leases, mountPath: /var/lib/kea}
            - {name: kea, mountPath: /etc/kea, readOnly: true}
      volumes:
        - {name: kea, configMap: {name: kea}} # kubectl create configmap kea --from-file kea-dhcp4.conf
  volumeClaimTemplates:
    - metadata: {name: leases}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
