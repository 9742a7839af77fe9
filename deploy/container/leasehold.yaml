# What the nodes of compose.yaml have in common. It gives each its name, and the names by which the others reach it.
data_dir: /var/lib/leasehold
cluster:
  bootstrap_expect: 3
  join: ["node1:5472", "node2:5472", "node3:5472"]
insecure: true # clear text between the containers, which have a network of their own
raft: {listen: "[::]:5471"}
gossip: {listen: "[::]:5472"}
grpc: {listen: "[::]:5470"}
requestors: # who may ask: private addresses, as containers have them
  - {name: trial, prefixes: ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"]}
