# What all nodes have in common. statefulset.yaml gives each its name, addresses and certificate.
data_dir: /var/lib/leasehold
cluster:
  bootstrap_expect: 3
  join: ["leasehold-nodes:5472"] # the addresses of all nodes
  tls: {mode: required, ca: cluster-ca.pem}
raft: {listen: "[::]:5471"}
gossip: {listen: "[::]:5472", keys: gossip.keys}
grpc: {listen: "[::]:5470"}
http: {listen: "[::]:5473"}
# leasequery: {server_id_ipv4: 198.51.100.1} # with components/dhcpv4: the address of the service leasehold
bulk: {max_connections: 2000}
requestors: # only these get answers
  - {name: access, prefixes: ["2001:db8:ffff::/48"]}
