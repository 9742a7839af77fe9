# Leasehold: every key of an agent's configuration (`leasehold feed --config FILE`), with its default or an example. Check your own
# file with `leasehold config check --feed FILE`. Relative paths start from the file's folder.

# gRPC addresses of nodes, host or host:port (5470 without one), tried in turn. List several: if one node fails, the agent uses another.
cluster: ["127.0.0.1:5470"]

# The agent's certificate, if the cluster uses TLS: `leasehold tls feeder` makes it (docs/security.md). It names the sources that the
# agent may feed. Changed files are read within 10 s. Empty: clear text.
tls:
  certificate: "" # PEM
  key: ""
  ca: "" # the authorities of the cluster

# The agent's name among those that share a source, as `leasehold sources` shows it. Empty: the DHCP server's name in its
# pair (Kea's this-server-name; dhcpd's failover peer and role), or else the host's name.
instance: ""

# /livez, /readyz and /metrics. An empty address: none.
http:
  listen: "127.0.0.1:5474"
  pprof: false # true: also profiles of the process, below /debug/pprof/
  insecure: false # true: allow pprof beyond loopback, because the network is trusted

log:
  level: info # debug, info, warn or error
  format: text # or json

# The DHCP servers. Two servers that share their leases may have the same name here: then run an agent beside each.
# A source is either IPv6 or IPv4: give a machine's two servers a name each.
sources:
  - name: kea-a
    # ISC Kea, 2.2 to 3.3. Give one or more of leases, control and push: each has what another misses.
    kea:
      # The lease file, which the agent follows. It has every change at once, but the agent must be able to read it.
      leases: /var/lib/kea/kea-leases6.csv
      # In place of leases: Kea's SQL database, whose log the agent follows. It has every change at once, from any machine.
      # leasehold config check --feed prints the SQL and the settings that the database needs.
      database:
        # postgres://USER@HOST:PORT/DATABASE, or mysql://… for MariaDB and MySQL. Of several hosts, separated by commas, the agent takes the
        # one that takes writes. Empty: not used.
        url: ""
        password_file: ""
        publication: "" # of PostgreSQL; empty: leasehold
        tls: # with one of these keys the agent uses TLS, and checks the server's certificate
          ca: "" # PEM; empty: the system's authorities
          certificate: "" # the agent's own, if the server asks for one
          key: ""
          server_name: "" # the name in the server's certificate; empty: the host of the URL
        # Beyond loopback the agent needs tls, or ?sslmode=verify-full in the URL. true: it does not, because the network is trusted.
        insecure: false
      # Kea's configuration file: its subnets become links. With control set, Kea itself tells them.
      config: /etc/kea/kea-dhcp6.conf
      # Kea's command API, with the hook lease_cmds: a unix socket, or the http:// or https:// URL of Kea, its control agent or the
      # listener of its HA hook.
      control:
        url: unix:/run/kea/kea6-ctrl-socket
        user: ""
        password_file: ""
        tls:
          ca: "" # PEM; empty: the system's authorities
          certificate: "" # the agent's own, if Kea asks for one
          key: ""
          server_name: "" # the name in Kea's certificate; empty: the host of the URL
        insecure: false # true: allow http:// beyond loopback, because the network is trusted
      # Kea's HA hook sends changes to this address. List it there as a peer with the role backup. Empty: not used.
      push:
        listen: ""
        user: ""
        password_file: ""
        tls:
          certificate: "" # PEM; empty: clear text
          key: ""
          client_ca: "" # the authorities that sign Kea's certificate; empty: Kea needs none
        # Beyond loopback the agent needs user or tls.client_ca. true: any host that reaches the address may add and end leases.
        insecure: false
        # true: answer Kea when the agent has a change, not when a majority of the nodes has it. Kea waits for each answer before it sends
        # the next change on a connection (without multi-threading it has only one), so this is faster. Use it only with wait-backup-ack
        # false, and with leases or control, which replace what is lost when the agent crashes.
        early: false
      # It is Kea's DHCPv4 server. The agent finds that out by itself, unless no file is given, and control is missing or a control agent for both servers.
      ipv4: false
      # How often the agent compares all leases, if nothing else requires it. 0: every hour with leases or database. With control alone a
      # minute after the last list; with control and push so seldom that it uses at most a hundredth of Kea's time.
      resync: 0s
      # How many leases the agent asks for at once. Meanwhile Kea answers nobody else. 0: 200.
      page: 0

  - name: isc-a
    # ISC dhcpd 4.4, for IPv6 or IPv4: its files tell which. Relay data of IPv6 needs the recipe in deploy/examples/iscdhcp.
    isc_dhcp:
      leases: /var/lib/dhcp/dhcpd6.leases
      config: /etc/dhcp/dhcpd6.conf # its subnets become links
      resync: 1h

  - name: dnsmasq-a
    # dnsmasq 2.90: its lease file, and the events of its dhcp-script (deploy/examples/dnsmasq).
    dnsmasq:
      leases: /var/lib/misc/dnsmasq.leases
      socket: ""
      state: "" # a file that keeps relay addresses when the agent restarts
      links:
        - name: lan
          prefixes: ["2001:db8:1::/64"]
          relays: []
          address_pools: [] # such as "2001:db8:1::10-2001:db8:1::ff", to see how full the link is
      ipv4: false # true: feed its DHCPv4 leases instead. Leave out links then
      config: "" # with ipv4: dnsmasq's configuration file or folder; its ranges become links
      resync: 1h

  - name: cpnr
    # Any server that speaks leasequery, such as another Leasehold. At intervals the agent asks for each link, relay-id, remote-id and
    # client-id, one after the other.
    upstream:
      servers: ["192.0.2.1:547"] # host or host:port (547 without one), tried in turn
      tls: # with a certificate the agent uses STARTTLS
        ca: ""
        certificate: ""
        key: ""
        server_name: ""
      links:
        - name: bng-7
          prefixes: ["2001:db8:7::/64"]
          relays: []
          address_pools: [] # such as "2001:db8:1::10-2001:db8:1::ff", to see how full the link is
      relay_ids: [] # hex
      remote_ids: [] # ENTERPRISE:HEX
      client_ids: [] # hex
      # active: also subscribe to the changes of each query (RFC 7653). everything: instead subscribe once, to all leases.
      active: false
      everything: false
      # How often to repeat all queries. 0: chosen automatically.
      every: 0s
