apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: leasehold
  labels: {app.kubernetes.io/name: leasehold}
spec:
  replicas: 3
  serviceName: leasehold-nodes
  podManagementPolicy: Parallel # no node is ready before all have founded the cluster together
  selector:
    matchLabels: {app.kubernetes.io/name: leasehold}
  template:
    metadata:
      labels: {app.kubernetes.io/name: leasehold}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # they would be variables named LEASEHOLD_…, which the program reads
      terminationGracePeriodSeconds: 90 # longer than drain.delay and drain.timeout together, and 40 s
      affinity:
        podAntiAffinity: # a machine that fails takes one node with it, and two of three go on
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: leasehold}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
        sysctls: # ports 67 and 547 without root and capabilities, for IPv6 too
          - {name: net.ipv4.ip_unprivileged_port_start, value: "67"}
      containers:
        - name: leasehold
          image: leasehold
          args:
            - server
            - --set=name=$(POD_NAME)
            - --set=cluster.tls.certificate=$(POD_NAME).pem
            - --set=cluster.tls.key=$(POD_NAME).key
            - --set=raft.advertise=$(POD_NAME).leasehold-nodes.$(POD_NAMESPACE).svc:5471
            - --set=grpc.advertise=$(POD_NAME).leasehold-nodes.$(POD_NAMESPACE).svc:5470
            - --set=gossip.advertise="[$(POD_IP)]:5472" # an address: the pod's name may not be known yet when it starts
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          ports:
            - {name: leasequery, containerPort: 547, protocol: TCP}
            - {name: leasequery-udp, containerPort: 547, protocol: UDP}
            - {name: dhcpv4, containerPort: 67, protocol: TCP}
            - {name: dhcpv4-udp, containerPort: 67, protocol: UDP}
            - {name: grpc, containerPort: 5470, protocol: TCP}
            - {name: raft, containerPort: 5471, protocol: TCP}
            - {name: gossip, containerPort: 5472, protocol: TCP}
            - {name: gossip-udp, containerPort: 5472, protocol: UDP}
            - {name: http, containerPort: 5473, protocol: TCP}
          startupProbe: # a node that reads much data at its start has five minutes
            httpGet: {path: /livez, port: http}
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /livez, port: http}
            timeoutSeconds: 5
          readinessProbe: # ready, and it has its vote: only then may the next pod go
            httpGet: {path: /readyz/voter, port: http}
            periodSeconds: 2
            failureThreshold: 1
          resources:
            requests: {cpu: 500m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/leasehold}
            - {name: configuration, mountPath: /etc/leasehold, readOnly: true}
      volumes:
        - name: configuration
          projected:
            defaultMode: 0440
            sources:
              - configMap: {name: leasehold}
              - secret: {name: leasehold-tls}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
---
# Whoever empties machines takes one node at a time, and waits until it is ready and votes again.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: leasehold
  labels: {app.kubernetes.io/name: leasehold}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: leasehold}
