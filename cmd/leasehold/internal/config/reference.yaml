# Leasehold: every key of a node's configuration, with its default. Check your own file with `leasehold config check FILE`.
# Durations are written 500ms, 30s, 5m. A key that is not listed here is refused.

# The node's name, unique in its cluster. Required.
name: node1

# The folder for the node's identity, its Raft log and its snapshots. Required. A node whose folder was lost comes back as a new
# node. Never copy a folder to a second machine.
data_dir: /var/lib/leasehold

cluster:
  # Nodes ignore the gossip of clusters with another name.
  name: leasehold
  # How many nodes create the cluster together, once in its life: the same number on each of them. 1 is a cluster of one node;
  # with 0 the node never creates a cluster, and only joins an existing one.
  bootstrap_expect: 1
  # Gossip addresses of other nodes. One that answers is enough; list them all.
  join: []
  # A node without a vote answers relays like all others, but if it is lost or slow, the quorum does not suffer.
  non_voter: false
  # A file as `leasehold policy get` prints it. A cluster that has never had a policy gets this one; later the file is ignored.
  first_policy: ""
  # A new leader trusts the wall clocks of the voters only if a majority of them are within this time of their median.
  clock_max_step: 1m
  # After an outage, the leases that a program of your own feeds are overdue until it is back, at most for this long. After a restore
  # in which leases have run out, no node answers relays until their agents are back, at most for this long. For a source with an
  # agent, that holds only if the grace time of these leases is over too; otherwise the wait is short.
  # Set the same value on all nodes.
  await_agents: 5m
  # TLS on the cluster's own ports: Raft, gRPC and HTTP (docs/security.md). Both sides show a certificate, and the role in it says
  # what its holder may do. `leasehold tls` makes them. Changed files are read within 10 s, a changed mode on SIGHUP, changed paths at
  # the next start.
  tls:
    # off, accept (accepts TLS and clear text, connects in clear text), prefer (accepts both, connects with TLS) or required.
    # In a running cluster take these steps one by one, each on all nodes.
    mode: "off"
    # PEM files; relative paths start from this file's folder. ca may contain two authorities while you replace one by the other.
    certificate: ""
    key: ""
    ca: ""
    # Revocation lists (CRLs) of those authorities, in PEM or DER. It is read again when it changes. `leasehold tls revoke` needs none.
    crl: ""

# By default Raft, gRPC, gossip and HTTP listen on loopback only. On any other address the node starts only with
# cluster.tls.mode: required and gossip.keys, or with `insecure: true`.
insecure: false

# Consensus between the nodes (TCP).
raft:
  listen: "127.0.0.1:5471"
  # The address that other nodes connect to, if it is not that of `listen`.
  advertise: ""
  # Voters probe the leader. They elect another as soon as a majority has lost it: at once if its process has ended, else after
  # probe_misses probes without an answer. probe_interval 0s means a sixth of leader_lease. Between distant sites, the two keys
  # together must give more than twice the round-trip time, and less than heartbeat_timeout. probe_misses 0 switches probes off.
  probe_interval: 0s
  probe_misses: 5
  # Without probes, followers notice the loss of a leader after one to three times heartbeat_timeout. An election without a winner is
  # repeated after election_timeout. Slow disks, and elections that fail, get more time by themselves.
  heartbeat_timeout: 1s
  election_timeout: 1s
  leader_lease: 600ms
  # The node takes a snapshot after this many log entries or octets of log, whichever comes first.
  snapshot_threshold: 32768
  snapshot_bytes: 2147483648
  # Log entries kept from before a snapshot, so that a node that was away for a short time needs no snapshot.
  trailing_logs: 16384

# How nodes find each other (TCP and UDP).
gossip:
  listen: "127.0.0.1:5472"
  advertise: ""
  # File with the keys that encrypt the gossip, one a line in base64. The node encrypts with the first, and accepts all. Empty: clear text.
  keys: ""

# Leases from DHCP servers, and administration.
grpc:
  listen: "127.0.0.1:5470"
  advertise: ""

# /livez, /readyz and /metrics.
http:
  listen: "127.0.0.1:5473"
  # Profiles of the process below /debug/pprof/, for finding bottlenecks.
  pprof: false

# Where relays ask, over TCP and UDP. The port of RFC 5460 and RFC 5007 is 547. If a DHCPv6 server or relay on this machine already has
# UDP port 547, give an address that it does not use, or set udp.enabled: false.
leasequery:
  listen: "[::]:547"
  # More addresses, as ADDRESS:PORT, where relays ask over TCP only. The limits of bulk count for all together.
  also_tcp: []
  # Where relays ask for IPv4 leases, over UDP (RFC 4388) and TCP (RFC 6926), such as "192.0.2.67:67"; empty: nowhere. The node never shares
  # the port with a DHCP server. The limits and times of bulk and udp count here too, separately from IPv6; udp.enabled and tls do not.
  listen_ipv4: ""
  # The server identifier (option 54) of DHCPv4 answers; empty: the address at which the query arrived. Behind NAT or a service of
  # Kubernetes, set it to the address that relays ask.
  server_id_ipv4: ""

# Bulk leasequery over TCP (RFC 5460).
bulk:
  # BULK_LQ_MAX_CONNS, for the whole node. A CMTS that restarts opens one connection for each interface: allow thousands there.
  max_connections: 10
  # The same for one source address; 0: no limit of its own.
  max_connections_per_requestor: 0
  # When all connections are in use, so many more of known relays wait, in the order of their arrival, and for so long. One address may
  # have half of them. Each needs an open file. 0 in either key: they are closed at once.
  max_waiting: 2000
  max_wait: 5s
  # Queries that are answered at the same time; more wait in the socket.
  max_queries_per_connection: 16
  max_queries_per_requestor: 64
  # Average queries a second of one requestor, and how many it may send at once. More wait in the socket.
  # rate 0: no limit; burst 0: as many as in two seconds.
  rate: 0
  burst: 0
  # A connection without a query for this long is closed.
  idle_timeout: 300s
  # BULK_LQ_DATA_TIMEOUT. A connection whose requestor reads nothing, or leaves a query incomplete, for this long is closed.
  data_timeout: 300s
  # An answer that takes longer ends with QueryTerminated, because it keeps old state in memory.
  max_view_age: 10m

# How old answers may be. For each query the node first makes sure that it has all changes that the cluster had acknowledged.
read:
  # Without a leader a query waits this long …
  hold: 5s
  # … and then gets an answer if the node can prove that it was up to date this recently. Otherwise it gets QueryTerminated, so that
  # the relay asks another node. Beyond 10s, or the time of an election, the node is not ready and its answers are partial:
  # a longer time only makes its DHCPv6 bulk answers end with success (docs/failures.md).
  max_staleness: 10s
  # A node that cannot prove that it is up to date hands over the leases that it has, and then says QueryTerminated. It does so for
  # this long after it was last up to date, also beyond the grace time; 0s: never. If a file sets max_staleness and not this key,
  # both have that value.
  max_isolation: 24h

# A planned stop (SIGTERM or an interrupt). At once /readyz says no, and another node becomes leader.
drain:
  # For this long the node still answers, while virtual addresses, routes and everything that reads /readyz move to other nodes. Set
  # twice the time that the move takes (the check's `interval` times its `fall`, and three VRRP adverts). In the second half the node
  # closes idle connections of relays, so that they connect to the address's new owner. A second signal ends the delay.
  delay: 5s
  # Then feeders are sent to other nodes, new connections are refused, and running answers have this long to end; the rest ends with
  # QueryTerminated. A third signal ends them at once. The unit's TimeoutStopSec must be longer than both plus 40s.
  timeout: 10s

# Active leasequery (RFC 7653): requestors subscribe to changes.
active:
  enabled: false
  # Allow subscriptions in clear text, too. Otherwise those without TLS are refused with NotAllowed.
  insecure: false
  # Subscriptions at the same time on this node. Their connections do not count toward bulk.max_connections.
  max_subscriptions: 5000
  # The same for one requestor; 0: no limit of its own.
  max_subscriptions_per_requestor: 0
  # ACTIVE_LQ_IDLE_TIMEOUT. A subscriber gets a message at least this often; it gives up after 120 s of silence.
  idle_interval: 60s
  # ACTIVE_LQ_SEND_TIMEOUT. The connection of a subscriber that reads nothing for this long is closed.
  data_timeout: 120s
  # How long the cluster remembers ended bindings: a relay that was away no longer than this gets all that it missed. It is the same
  # for the whole cluster, and read only when the cluster is created.
  catch_up: 600s
  # Codes of options that subscribers do not get, in addition to sensitive_options.
  sensitive_options: []

# Leasequery over UDP (RFC 5007), on leasequery.listen: by address and by client-id.
udp:
  enabled: true
  # Average queries a second from one source address, and how many it may send at once. More are dropped.
  # rate 0: no limit; burst 0: as many as in two seconds.
  rate: 1000
  burst: 0
  # A query that came through more relays than this is dropped. `requestors` says whose relayed queries are answered.
  max_hops: 32
  # Without a leader a query waits this long, and then gets no answer.
  hold: 1s
  # Sockets that share the port; 0: one for each processor.
  sockets: 0
  # Interfaces on which queries to All_DHCP_Servers and All_DHCP_Relay_Agents_and_Servers are answered, only by the leader.
  multicast: []
  # true: divide long answers into packets of 1,280 octets, for paths that lose larger ones and send no ICMPv6 Packet Too Big. Never with
  # IPsec: these packets leave through a raw socket (CAP_NET_RAW), so they pass its policies in clear text. false: the system divides
  # what is too long for the path.
  raw_fragments: false

# STARTTLS on the leasequery port (TCP; RFC 7653 9.1), TLS 1.2 and 1.3. `leasehold tls` makes the files. The node reads them again when
# they change, and on SIGHUP; open connections continue.
tls:
  # off, optional, or required: then a connection that does not begin with STARTTLS is closed.
  mode: "off"
  # PEM files; relative paths start from this file's folder.
  certificate: ""
  key: ""
  # The authorities that sign requestors' certificates.
  requestor_ca: ""
  # Their revocation lists (CRLs), in PEM or DER. Connections of revoked certificates end. `leasehold tls revoke` needs none.
  crl: ""
  handshake_timeout: 10s
  # How many connections from unknown addresses (in no `prefixes` of `requestors`) may wait at once to show a certificate.
  max_strangers: 16

# OPTION_LQ_RELAY_DATA. Mode: on-request (if the query's option request option asks for it) or always. Place, over UDP: inside
# OPTION_CLIENT_DATA (client-data) or beside it (message). `relay_data: always` sets only the mode.
relay_data: {mode: on-request, place: client-data}

# Codes of options that no requestor gets, in client data or in relay data; and the same for DHCPv4.
sensitive_options: []
sensitive_options_ipv4: []

# Roles for certificates that have none, because your own authority has signed them. For example:
#   - {role: feeder, names: [kea1.example.net], sources: [kea-a]}
access: []

# Who did what: membership, snapshots, sources, settings and refused attempts, as JSON lines. Without a file they go to the node's log.
# Under systemd the node may write to /var/log/leasehold/audit.log.
audit:
  file: ""

# What this node reports as wrong with the cluster (docs/reference/findings.md). Keep it the same on all nodes.
findings:
  # A source that sends no change for ten times its usual pause, and at least this long, is a finding. 0: never.
  source_silence: 15m
  # Findings that you accept. They become notes, and raise no alert. Without a subject, all with that id.
  #   - {id: source-no-relay-data, subject: kea-lab, reason: its clients are on the server's own link}
  silence: []

# The server DUID of all nodes, in hex. It is read only when the cluster is created; if it is empty, the cluster makes one.
server_duid: ""

# Who may ask this node, in addition to the cluster's policy (leasehold relays add, leasehold policy). Where both have the same prefix
# or name, this file wins. A name in the certificate decides before the address, and the longest matching prefix wins.
requestors:
  - name: access-routers
    prefixes: ["2001:db8:ffff::/48"]
    # Names in the certificate (DNS, URI, address or mail address). An entry with names needs no prefixes.
    names: []
    # address, client-id, relay-id, link-address, remote-id; for DHCPv4 also mac, and all (the query for all addresses). Without the
    # key: every type, and subscriptions to everything.
    # query_types: [address]
    # Relayed queries over UDP: allow or refuse.
    relayed: refuse
    # Subscriptions, if active.enabled is true: allow or refuse.
    active: allow
    # Limits for this requestor; 0: the limit for all. Queries over TCP and over UDP count separately for rate and burst.
    rate: 0
    burst: 0
    max_connections: 0
    max_queries_per_connection: 0
    max_queries: 0
    max_subscriptions: 0
  - name: wholesale-partner
    prefixes: ["2001:db8:eeee::1/128"]
    query_types: [relay-id, link-address]
    # It sees only leases on these links or through these relays. `restricted: {}`: only those relayed by the address that it asks from.
    # IPv4 leases are matched by links and relay_ids only.
    restricted:
      links: ["2001:db8:1000::/64"]
      relay_ids: ["000200007ed9626e672d612d3031"]
      addresses: ["2001:db8:1000::1"]
    sensitive_options: [79]
    sensitive_options_ipv4: [12]
    active_sensitive_options: [39]
    relay_data: always

log:
  level: info   # debug, info, warn, error
  format: text  # text, json
