# The configuration of `leasehold routes` (docs/routes.md), with every key at its default. Only `servers` is needed.

# Leasequery servers of one cluster, host or host:port. They are tried in turn.
servers: []
# The VRF through which the servers are reached. Their names are looked up outside it.
servers_vrf: ""
# With a certificate every connection uses TLS. Paths are of PEM files; relative ones start from this file's folder.
tls: {ca: "", certificate: "", key: "", server_name: ""}

# The interfaces that customers are behind, as names or patterns with *, ?, [0-9] or [!3]. The link of each of their global addresses is asked for.
interfaces: ["*"]
# Links behind further relays. With `interface`, only a relay behind that interface may name the link.
#   - {prefix: "2001:db8:3::/64", interface: cust1}
further_links: []
# How many relays are between this router and the DHCP server. Their levels of relay data are skipped.
upstream_relays: 0
# What the relay's Interface-Ids mean. This is needed only where several interfaces have the same address.
interface_ids:
  # They are the interfaces' names.
  names: false
  # They are set in the relay's configuration. A number has 4 octets, in either byte order.
  #   - {interface: cust1, number: 101}
  #   - {interface: cust2, hex: "0a0b"}
  fixed: []
# Each PPP session gets its global address from the subscriber's login, and no two subscribers ever get the same. Routes then follow that address.
# If addresses are shared, or belong to interfaces, this sends prefixes to other customers.
subscriber_addresses: false
# Pools that are routed to this router. Each gets an unreachable route, so that packets for prefixes that nobody has do not loop.
unreachable: []

# The routing table; 0 is the main one, or that of `vrf`. All its routes with protocol 139 belong to this command.
table: 0
# Use only the interfaces of this VRF.
vrf: ""
# No other program may use this metric for the same prefixes. A static route (1024) wins over the default.
metric: 1139
# Leases are kept here, so that routes are there after a restart of the router before a server answers. "": nowhere.
state_file: /var/lib/leasehold-routes/routes.json

# Subscribe to changes (RFC 7653), if the servers allow it.
active: true
# Without a subscription, all leases are asked for again this often. Servers that can tell changes are asked for them every 7 s besides.
poll_interval: 5m
# While no server gives a complete answer, a route stays this long after its lease has run out, because the customer may have renewed.
# The default, 100 years, stands for no limit. With 0 it goes with the lease.
grace: 876000h
# The largest answer for one link, in MiB. A customer takes about 200 octets. A larger answer counts as failed.
max_answer_mib: 64

# What this router reports as wrong (docs/reference/findings.md).
findings:
  # Findings that you accept. They become notes, and raise no alert. The subject is an interface, or a prefix that contains the customer's.
  # Without a subject, all with that id.
  #   - {id: routes-diverted, subject: "2001:db8:8000:100::/56", reason: goes through the scrubber}
  silence: []

# Where /metrics is served, such as "127.0.0.1:5479". "": nowhere.
http: {listen: ""}
# level: debug (logs each route), info, warn or error. format: text or json.
log: {level: info, format: text}
