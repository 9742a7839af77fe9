# Where relays ask.
apiVersion: v1
kind: Service
metadata:
  name: leasehold
  labels: {app.kubernetes.io/name: leasehold}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local # nodes see the relays' own addresses, by which they know who may ask
  ipFamilyPolicy: PreferDualStack # DHCPv6 over UDP needs IPv6, and DHCPv4 needs IPv4
  selector: {app.kubernetes.io/name: leasehold}
  ports:
    - {name: leasequery, port: 547, protocol: TCP, targetPort: leasequery}
    - {name: leasequery-udp, port: 547, protocol: UDP, targetPort: leasequery-udp}
    # For components/dhcpv4. They are here from the start, because kubectl apply adds only one of two ports with the same number.
    - {name: dhcpv4, port: 67, protocol: TCP}
    - {name: dhcpv4-udp, port: 67, protocol: UDP}
---
# The relays' second server. It also leads to nodes that are not ready: without a majority these give partial answers.
apiVersion: v1
kind: Service
metadata:
  name: leasehold-fallback
  labels: {app.kubernetes.io/name: leasehold}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  ipFamilyPolicy: PreferDualStack
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: leasehold}
  ports:
    - {name: leasequery, port: 547, protocol: TCP, targetPort: leasequery}
    - {name: leasequery-udp, port: 547, protocol: UDP, targetPort: leasequery-udp}
    - {name: dhcpv4, port: 67, protocol: TCP}
    - {name: dhcpv4-udp, port: 67, protocol: UDP}
---
# Where agents and operators connect, also before nodes are ready: after an outage these wait for what the agents tell.
apiVersion: v1
kind: Service
metadata:
  name: leasehold-grpc
  labels: {app.kubernetes.io/name: leasehold}
spec:
  type: LoadBalancer
  ipFamilyPolicy: PreferDualStack
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: leasehold}
  ports:
    - {name: grpc, port: 5470, protocol: TCP, targetPort: grpc}
---
# The names by which nodes find each other, from before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: leasehold-nodes
  labels: {app.kubernetes.io/name: leasehold}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: leasehold}
  ports:
    - {name: raft, port: 5471, protocol: TCP}
    - {name: gossip, port: 5472, protocol: TCP}
    - {name: gossip-udp, port: 5472, protocol: UDP}
    - {name: grpc, port: 5470, protocol: TCP}
    - {name: http, port: 5473, protocol: TCP}
