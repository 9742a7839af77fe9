# Generated, do not edit: go test -run TestReferenceIsCurrent ./cmd/leasehold -args -update-reference
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: leasehold
  labels: {app.kubernetes.io/name: leasehold}
spec:
  groups:
    - name: leasehold
      rules:
        - alert: LeaseholdNoQuorum
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"no-quorum\"}) unless on (cluster) (leasehold_leader == 1)"
          for: 30s
          annotations:
            summary: "{{ $labels.subject }}: No node that answers knows a leader."
            description: "These nodes get no lease changes, and give at most partial answers. A relay that restarts now, and reaches no other node, lacks the routes of new customers. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#no-quorum."
        - alert: LeaseholdNothingStored
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"nothing-stored\"})"
          for: 30s
          annotations:
            summary: "{{ $labels.subject }}: The cluster has a leader, but its log has stood still for 25 s. Or an agent's changes have waited for a minute, and no source has stored any meanwhile."
            description: "New and moved customers are missing, also from answers that end with success. The agents keep the changes. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#nothing-stored."
        - alert: LeaseholdNotFounded
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"not-founded\"}) unless on (cluster) (leasehold_leader == 1)"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: The node is in no cluster yet, and waits for others."
            description: "This node answers no relay. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#not-founded."
        - alert: LeaseholdNoRedundancy
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"no-redundancy\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: The cluster has two voters, a voter cannot reach the Raft port of another, or a node that the cluster needs has no vote yet. The last is a note in the first minute of that node."
            description: "If a voter stops, new leases and complete answers stop. If its disk is lost too, the cluster must be recovered. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#no-redundancy."
        - alert: LeaseholdDns
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"dns\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: DNS does not give a node the address of another member."
            description: "Nodes, agents and routers use the last address that they know. An agent or a router that starts now finds no node by name. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#dns."
        - alert: LeaseholdLeaderUnstable
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"leader-unstable\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: A node has lost its leader, or as leader its majority, four times in 15 minutes. Planned restarts do not count."
            description: "Each election holds up answers for up to two seconds. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#leader-unstable."
        - alert: LeaseholdNodesDiffer
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"nodes-differ\"})"
          for: 1800s
          annotations:
            summary: "{{ $labels.subject }}: Nodes run different versions, or their files make them answer relays differently. It is a note for an hour after a node has started."
            description: "A relay that moves to another node may be refused there, or see other things. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#nodes-differ."
        - alert: LeaseholdOtherCluster
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"other-cluster\"})"
          for: 1800s
          annotations:
            summary: "{{ $labels.subject }}: Nodes of another cluster are in this cluster's gossip."
            description: "A new node may not know which cluster to join. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#other-cluster."
        - alert: LeaseholdServerNoSocket
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"server-no-socket\"})"
          for: 60s
          annotations:
            summary: "{{ $labels.subject }}: Kea says that it could not open a socket for clients, as when it started before its interface was up. If it listens on all interfaces (`*`), this is found only while it hears no client."
            description: "This server neither gives nor renews leases on that interface. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#server-no-socket."
        - alert: LeaseholdServerDiskFull
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"server-disk-full\"})"
          for: 60s
          annotations:
            summary: "{{ $labels.subject }}: The disk of the lease file that Kea's agent follows has less than 1 MiB free, or no free inodes."
            description: "A server that cannot write a lease neither gives nor renews it. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#server-disk-full."
        - alert: LeaseholdPairNotServing
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"pair-not-serving\"})"
          for: 60s
          annotations:
            summary: "{{ $labels.subject }}: No server of a pair is seen to serve some of its clients, for longer than a restart takes. It is critical if it is seen to serve nobody."
            description: "New customers get no lease, and the others go offline when theirs end. With load-balancing, that may be half of them. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#pair-not-serving."
        - alert: LeaseholdPairDegraded
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"pair-degraded\"})"
          for: 60s
          annotations:
            summary: "{{ $labels.subject }}: A pair is not in its normal state, for longer than a restart takes. Usually its servers do not exchange leases."
            description: "When the server that serves fails, its partner may not take over, or may give addresses in use to other customers. Customers whose relays do not reach the server that serves get no lease now. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#pair-degraded."
        - alert: LeaseholdPairDiffers
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"pair-differs\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: One server of a pair lacks subnets, subnet ids, pools or leases of the other. Or a Kea with a lease file fetches no leases when it returns."
            description: "A server may give addresses in use to other customers, at the latest when its partner fails. Kea gives no lease in a subnet that its partner lacks. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#pair-differs."
        - alert: LeaseholdSubnetGone
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"subnet-gone\"})"
          for: 60s
          annotations:
            summary: "{{ $labels.subject }}: Kea has leases in force of a subnet that is not in its configuration, and no other subnet has their link."
            description: "New customers on this link get no lease, and the others go offline when theirs end. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#subnet-gone."
        - alert: LeaseholdPoolExhausted
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"pool-exhausted\"})"
          for: 60s
          annotations:
            summary: "{{ $labels.subject }}: Kea has searched a client's pools in vain at two checks within three minutes, although the link's pools together are not full. Clients whose classes allow no pool do not count."
            description: "Some new customers get no lease. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#pool-exhausted."
        - alert: LeaseholdRenewalsStopped
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"renewals-stopped\"})"
          for: 0s
          annotations:
            summary: "{{ $labels.subject }}: A fifth of the clients of a link, a relay or a DHCP server, and at least 6, are missing: they are usually there, and now have no timely lease anywhere. It is critical when a tenth of them are offline, and ends when most are back, or the link is retired."
            description: "Each goes offline when its lease ends. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#renewals-stopped."
        - alert: LeaseholdNobodyAllowed
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"nobody-allowed\"})"
          for: 60s
          annotations:
            summary: "{{ $labels.subject }}: The cluster has leases, and its policy has neither a relay nor a stanza."
            description: "Every query is refused. After a restart the relay does not learn its leases, so its customers have no route until they renew. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#nobody-allowed."
        - alert: LeaseholdRelayRefused
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"relay-refused\"})"
          for: 60s
          annotations:
            summary: "{{ $labels.subject }}: A relay that the policy has got an error status, or its TLS handshake failed, and it has had no answer since."
            description: "After a restart the relay does not learn its leases, so its customers have no route until they renew. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#relay-refused."
        - alert: LeaseholdRelayLimit
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"relay-limit\"})"
          for: 60s
          annotations:
            summary: "{{ $labels.subject }}: A relay's connection or subscription was refused at a limit, and no node has accepted it for 10 s."
            description: "After a restart the relay does not learn its leases, so its customers have no route until they renew. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#relay-limit."
        - alert: LeaseholdRelayCutOff
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"relay-cut-off\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.subject }}: An answer by relay-id or link-address was partial or ended early, or a starting node turned the relay away. No node has completed an answer for 10 s."
            description: "The relay has no route for the customers that were not sent. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#relay-cut-off."
        - alert: LeaseholdRelayEmpty
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"relay-empty\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: A relay asks by a relay-id that no lease has, or only for links that are not known. It is a note if no lease can be the relay's."
            description: "After a restart the relay does not learn its leases, so its customers have no route until they renew. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#relay-empty."
        - alert: LeaseholdRelayIncomplete
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"relay-incomplete\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: The cluster has leases of a relay that it does not get. A rehearsal shows that its stanza hides them or refuses its query, or that they lack its relay-id. Or its queries do not select them, or its answer lacked them."
            description: "After a restart the relay has no route for these customers until they renew. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#relay-incomplete."
        - alert: LeaseholdRelayIdShared
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"relay-id-shared\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: Two relays ask by one relay-id, as after a configuration was copied. It is a note if some relay asks for every lease."
            description: "After a restart the relay does not learn its leases, so its customers have no route until they renew. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#relay-id-shared."
        - alert: LeaseholdRelayCertificate
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"relay-certificate\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: The certificate of a relay's last handshake ends within two days, or within 30 days and in the last quarter of its lifetime."
            description: "When it has ended, the relay is refused. After a restart the relay does not learn its leases, so its customers have no route until they renew. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#relay-certificate."
        - alert: LeaseholdRelayNoRoute
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"relay-no-route\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: A node has lost its route to a relay that has asked it, and that has leases."
            description: "After a restart the relay does not learn its leases, so its customers have no route until they renew. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#relay-no-route."
        - alert: LeaseholdRelayGone
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"relay-gone\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: A relay's subscription ended 30 s ago or more, and it has none at any node."
            description: "The relay does not learn of changes. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#relay-gone."
        - alert: LeaseholdRelayBehind
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"relay-behind\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: Changes have waited a minute for a subscriber, or it got DataMissing and sent no bulk query within a minute."
            description: "The relay has routes that are out of date. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#relay-behind."
        - alert: LeaseholdSourceUnfed
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"source-unfed\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.subject }}: A source has had agents, and none of them is connected."
            description: "Relays miss its new leases: after a restart, a relay has no route for them. Its other leases stay, also those that have ended. DHCPv6 answers for its links are partial. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#source-unfed."
        - alert: LeaseholdSourceUnreadable
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"source-unreadable\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.subject }}: An agent cannot read its DHCP server: the server has stopped, its socket or lease file is not where the agent looks, or its database cannot be read or trusted."
            description: "Relays miss its new leases: after a restart, a relay has no route for them. Its other leases stay, also those that have ended. DHCPv6 answers for its links are partial. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#source-unreadable."
        - alert: LeaseholdSourceInDoubt
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"source-in-doubt\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.subject }}: A DHCPv4 server may have leases that the cluster does not have: no agent looks at it, leases were left out, or it has lost data that no agent had read."
            description: "Queries for its addresses may get no answer unless the cluster has a lease in force. Hosts with a new lease may be blocked, and others when theirs seems to run out. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#source-in-doubt."
        - alert: LeaseholdLeasesOverdue
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"leases-overdue\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.subject }}: Leases have run out, and the cluster keeps them because no agent has shown that they were not renewed."
            description: "Routers keep their routes, also of customers who have left. A prefix that another customer has got meanwhile keeps its old route. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#leases-overdue."
        - alert: LeaseholdSourceUnproven
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"source-unproven\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.subject }}: Nothing proves at the moment that the cluster has all leases of a source, as in the first seconds without its agent. It is a warning when an agent has been away, or has delivered nothing, for two minutes."
            description: "Relays that ask now may miss its newest leases. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#source-unproven."
        - alert: LeaseholdSourceUnstored
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"source-unstored\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: A setting lets a DHCP server give a client more time than it stores, such as `cache-threshold` in Kea 3."
            description: "The server may give an address in use to another client. The cluster may end its lease too early, or keep others too long. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#source-unstored."
        - alert: LeaseholdPoolsOverlap
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"pools-overlap\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: Two sources have the same IPv4 addresses in their pools. A cluster has one address space."
            description: "If both give one address to different clients, queries get the newer lease, or no answer. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#pools-overlap."
        - alert: LeaseholdSourceSlow
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"source-slow\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: A DHCPv4 query that finds no lease waits 0.4 s for the agents to look at their servers. It may have to wait for two looks, and an agent's last ones each took more than half of that."
            description: "Queries for free addresses of its server, and for unknown clients, may get no answer. Leases in force are answered. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#source-slow."
        - alert: LeaseholdSourceSilent
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"source-silent\"})"
          for: 0s
          annotations:
            summary: "{{ $labels.subject }}: A source has sent no change for ten times its usual pause, or none since its agent started, and for at least findings.source_silence."
            description: "If the DHCP server has stopped or hears no clients, they get no leases. If it works, relays miss them. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#source-silent."
        - alert: LeaseholdSourceLagging
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"source-lagging\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: An agent's changes have waited for more than a minute, or changes or records were refused in the last ten minutes. For records it ends with a resync that leaves no lease out."
            description: "Relays miss these leases. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#source-lagging."
        - alert: LeaseholdSourceNoRelayData
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"source-no-relay-data\"})"
          for: 3600s
          annotations:
            summary: "{{ $labels.subject }}: The configuration of a DHCP server does not store through which relay a client came, in some or all subnets."
            description: "Queries by relay-id and remote-id miss these leases, and relays do not learn a client's port. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#source-no-relay-data."
        - alert: LeaseholdSourceSkipped
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"source-skipped\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: An agent cannot read a part of its server's configuration, a link is larger than the cluster's limits, or one block `on commit` of ISC dhcpd replaces another."
            description: "Leases still arrive, and the rest of the configuration is in use. What was seen names the effect of each part. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#source-skipped."
        - alert: LeaseholdSourceLostLeases
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"source-lost-leases\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: A DHCP server no longer lists leases that it had, and did not report their end."
            description: "The cluster keeps them, so relays are served. But the server may give the same prefixes to other clients. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#source-lost-leases."
        - alert: LeaseholdSourcesDisagree
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"sources-disagree\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: Two DHCP servers gave one address to different clients, two servers or agents share a name by mistake, or both servers of a pair serve alone."
            description: "A prefix may be routed to the wrong customer. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#sources-disagree."
        - alert: LeaseholdPartnerUnwatched
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"partner-unwatched\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: One server of a pair runs, and the cluster waits for no agent there: it has never had one, or was declared to be down."
            description: "A new DHCPv4 lease of that server may be called free for some seconds. A lease that the other server deletes ends, although it may be in use. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#partner-unwatched."
        - alert: LeaseholdLeasesDeleted
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"leases-deleted\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.subject }}: One server of a pair has deleted leases that its partner still has, as after a wipe, or after releases while the partner was down. It is a warning while that partner is away or in maintenance."
            description: "These leases are still answered. While the partner is down, their addresses can be given twice. If the partner loses its data too, they end at once. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#leases-deleted."
        - alert: LeaseholdAgentRefused
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"agent-refused\"})"
          for: 60s
          annotations:
            summary: "{{ $labels.subject }}: A source has 32 agents, which is the limit, and the cluster refuses another."
            description: "Relays miss the leases that only this agent's server has. Its DHCPv4 leases may be called free. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#agent-refused."
        - alert: LeaseholdServerInMaintenance
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"server-in-maintenance\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.subject }}: An operator has said that a DHCP server is down, with `leasehold sources maintenance`. It is a warning if all servers of a source are in maintenance."
            description: "The cluster does not wait for its agent. If the server gives leases nevertheless, relays may miss them. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#server-in-maintenance."
        - alert: LeaseholdLeasesNoRelayData
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"leases-no-relay-data\"})"
          for: 3600s
          annotations:
            summary: "{{ $labels.subject }}: The newest leases of a link have no relay data, and a relay needs it. Or ten or more leases on links with a relay have none. Fewer, and those on other links, are a note: their clients may need no relay."
            description: "Queries by relay-id and remote-id do not find these leases: after a restart of their relay, these customers have no route. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#leases-no-relay-data."
        - alert: LeaseholdLeasesFalling
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"leases-falling\"})"
          for: 0s
          annotations:
            summary: "{{ $labels.subject }}: A source or a relay-id has lost a fifth of its leases, and at least 100, in ten minutes. It is critical if nothing feeds the source, or its server cannot be read."
            description: "These customers are offline, or relays no longer learn their routes. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#leases-falling."
        - alert: LeaseholdPrefixesNested
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"prefixes-nested\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: A DHCP server has delegated a prefix that lies in another customer's, as Kea 3 does after `delegated-len` has changed."
            description: "Packets for a part of one customer's prefix go to another customer. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#prefixes-nested."
        - alert: LeaseholdPoolFull
          expr: "max by (cluster, subject, severity) (max_over_time(leasehold_finding{id=\"pool-full\"}[5m]))"
          for: 1800s
          annotations:
            summary: "{{ $labels.subject }}: 90 % of a link's IPv4 addresses, IPv6 addresses or prefixes are leased or declined, in all its pools together. It is critical when none is left."
            description: "When none is left, new customers on this link get no lease. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#pool-full."
        - alert: LeaseholdNodeRevoked
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"node-revoked\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.subject }}: The other nodes refuse a member, because its certificate is revoked."
            description: "Its relays must ask the other nodes. If a majority of the voters fails, new leases and complete answers stop. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#node-revoked."
        - alert: LeaseholdDiskStalled
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"disk-stalled\"})"
          for: 30s
          annotations:
            summary: "{{ $labels.subject }}: No write to a node's log has ended for twice raft.election_timeout (at least 2 s), as when its file system is frozen or its storage is cut off."
            description: "The node is not ready and does not lead. Its relays and agents use the other nodes. If a majority of the voters fails, new leases and complete answers stop. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#disk-stalled."
        - alert: LeaseholdNodeDown
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"node-down\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.subject }}: A member does not answer, or is not ready. A restart that takes less than a minute does not count, unless the node needs a snapshot from the leader. Critical if no node is ready."
            description: "Its relays must ask the other nodes. If a majority of the voters fails, new leases and complete answers stop. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#node-down."
        - alert: LeaseholdPeerBlocked
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"peer-blocked\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: A node runs, but another node does not reach one of its ports."
            description: "A node that does not reach the leader gives relays no answer for free IPv4 addresses, and no complete DHCPv4 bulk answer. Between other nodes there is no effect until the leader changes. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#peer-blocked."
        - alert: LeaseholdDisk
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"disk\"})"
          for: 600s
          annotations:
            summary: "{{ $labels.subject }}: A node cannot take snapshots, or its disk has no room for two more, or more than one write in twenty took over 100 ms, or an fsync takes 250 ms."
            description: "A node whose disk is full stops. A slow disk delays new leases, and can cause elections. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#disk."
        - alert: LeaseholdNodeTaskFailing
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"node-task-failing\"})"
          for: 1800s
          annotations:
            summary: "{{ $labels.subject }}: A node cannot do something that it repeats in the background: save one of its files, write the audit log, load changed certificates or keys, or take part in the gossip."
            description: "The node answers on. A restart may fail, or lose what was not saved. Audit records that cannot be written go to the node's log. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#node-task-failing."
        - alert: LeaseholdClock
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"clock\"})"
          for: 900s
          annotations:
            summary: "{{ $labels.subject }}: The clock of a node, an agent or a DHCP server is more than a minute off."
            description: "A DHCP server can drop leases in use, above all when its clock is set forward, and give their addresses to other customers. Times in logs mislead, and certificates may be refused. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#clock."
        - alert: LeaseholdCertificate
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"certificate\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: A certificate of a node or an agent, or their authority, ends within 30 days and in the last quarter of its lifetime. Critical within 7 days."
            description: "When it has ended, new connections with it are refused: leases stop coming, or relays get no answers. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#certificate."
        - alert: LeaseholdNodeConfig
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"node-config\"})"
          for: 1800s
          annotations:
            summary: "{{ $labels.subject }}: A node has refused its file at a reload, or has lowered a limit because it may not open enough files."
            description: "The node does not do what its file says. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#node-config."
        - alert: LeaseholdBackupOld
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"backup-old\"})"
          for: 3600s
          annotations:
            summary: "{{ $labels.subject }}: Backups are set up on a node, and its newest verified one is two periods old, or none has worked yet."
            description: "If all nodes are lost, the leases, the policy and the revocations can only be restored as they were then. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#backup-old."
        - alert: LeaseholdArchiveBehind
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"archive-behind\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.subject }}: An archive that has run cannot write, or is more than a minute behind or away."
            description: "For this time, `leasehold history` may not be able to say who had an address. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#archive-behind."
        - alert: LeaseholdArchiveWithoutProof
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"archive-without-proof\"})"
          for: 900s
          annotations:
            summary: "{{ $labels.subject }}: An archive runs, but a source has not been proved complete for a minute."
            description: "For this time, `leasehold history` cannot say that nobody had an address of the source. It names a holder only if a server was seen to have the lease. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#archive-without-proof."
        - alert: LeaseholdArchiveKeepsDeleted
          expr: "max by (cluster, subject, severity) (leasehold_finding{id=\"archive-keeps-deleted\"})"
          for: 0s
          annotations:
            summary: "{{ $labels.subject }}: A program has kept a transaction open on the file of an archive, as with a query whose rows it has not all fetched."
            description: "Leases that are past --keep stay in the file, and the file with the ending -wal grows. Run `leasehold doctor` for the evidence and the cure; see docs/reference/findings.md#archive-keeps-deleted."
        - alert: LeaseholdRoutesUnanswered
          expr: "max by (cluster, instance, subject, severity) (leasehold_routes_finding{id=\"routes-unanswered\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.instance }}, {{ $labels.subject }}: No server of routes.yaml gives a complete answer to this router's query for a link."
            description: "New customers get no route. The routes that exist stay, unless grace in routes.yaml limits that. Run `leasehold doctor` on the router for the evidence and the cure; see docs/reference/findings.md#routes-unanswered."
        - alert: LeaseholdRoutesForwarding
          expr: "max by (cluster, instance, subject, severity) (leasehold_routes_finding{id=\"routes-forwarding\"})"
          for: 60s
          annotations:
            summary: "{{ $labels.instance }}, {{ $labels.subject }}: This router does not forward IPv6."
            description: "Customers are offline, with or without routes. Run `leasehold doctor` on the router for the evidence and the cure; see docs/reference/findings.md#routes-forwarding."
        - alert: LeaseholdRoutesNoCarrier
          expr: "max by (cluster, instance, subject, severity) (leasehold_routes_finding{id=\"routes-no-carrier\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.instance }}, {{ $labels.subject }}: An interface of this router has customers, and no carrier."
            description: "These customers are offline, unless another router serves their link. Run `leasehold doctor` on the router for the evidence and the cure; see docs/reference/findings.md#routes-no-carrier."
        - alert: LeaseholdRoutesNoRelay
          expr: "max by (cluster, instance, subject, severity) (leasehold_routes_finding{id=\"routes-no-relay\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.instance }}, {{ $labels.subject }}: No DHCPv6 relay runs on this router: nothing listens on UDP port 547."
            description: "New customers get no lease, and the others go offline when their leases run out. Run `leasehold doctor` on the router for the evidence and the cure; see docs/reference/findings.md#routes-no-relay."
        - alert: LeaseholdRoutesDiverted
          expr: "max by (cluster, instance, subject, severity) (leasehold_routes_finding{id=\"routes-diverted\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.instance }}, {{ $labels.subject }}: A delegated prefix has its route, but the kernel sends its packets elsewhere, or drops them: another route or a routing rule wins."
            description: "These customers are offline, unless the other way leads to them too. Run `leasehold doctor` on the router for the evidence and the cure; see docs/reference/findings.md#routes-diverted."
        - alert: LeaseholdRoutesUnlisted
          expr: "max by (cluster, instance, subject, severity) (leasehold_routes_finding{id=\"routes-unlisted\"})"
          for: 120s
          annotations:
            summary: "{{ $labels.instance }}, {{ $labels.subject }}: This router relays for customers on an interface that does not match interfaces in routes.yaml, and nothing else routes their prefixes there."
            description: "These customers have leases, and no route. Run `leasehold doctor` on the router for the evidence and the cure; see docs/reference/findings.md#routes-unlisted."
        - alert: LeaseholdRoutesUnplaced
          expr: "max by (cluster, instance, subject, severity) (leasehold_routes_finding{id=\"routes-unplaced\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.instance }}, {{ $labels.subject }}: This router cannot find the interface or the next hop of a delegated prefix or a leased address, or the kernel refuses its route. It is a note if the customer has hung up."
            description: "These customers have no route. Run `leasehold doctor` on the router for the evidence and the cure; see docs/reference/findings.md#routes-unplaced."
        - alert: LeaseholdRoutesKept
          expr: "max by (cluster, instance, subject, severity) (leasehold_routes_finding{id=\"routes-kept\"})"
          for: 900s
          annotations:
            summary: "{{ $labels.instance }}, {{ $labels.subject }}: This router has routes that no lease confirms, and nothing shows that their leases have ended."
            description: "The routes stay at least until their leases would have ended. If the servers hide or lack the leases of a link, new customers there get no route. Run `leasehold doctor` on the router for the evidence and the cure; see docs/reference/findings.md#routes-kept."
        - alert: LeaseholdRoutesOverdue
          expr: "max by (cluster, instance, subject, severity) (leasehold_routes_finding{id=\"routes-overdue\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.instance }}, {{ $labels.subject }}: The servers extend leases of this router that have run out, because they have no news from the DHCP server."
            description: "The routes stay, unless the cluster has a grace time. New customers get no route, and a prefix that another customer gets keeps its old route. Run `leasehold doctor` on the router for the evidence and the cure; see docs/reference/findings.md#routes-overdue."
        - alert: LeaseholdRoutesNeighbours
          expr: "max by (cluster, instance, subject, severity) (leasehold_routes_finding{id=\"routes-neighbours\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.instance }}, {{ $labels.subject }}: The kernel's neighbour table has room for fewer than two entries a route: a customer needs one for each of its addresses on the link."
            description: "When the table is full, the kernel drops packets to customers that are not in it. Run `leasehold doctor` on the router for the evidence and the cure; see docs/reference/findings.md#routes-neighbours."
        - alert: LeaseholdRoutesLinkUnknown
          expr: "max by (cluster, instance, subject, severity) (leasehold_routes_finding{id=\"routes-link-unknown\"})"
          for: 300s
          annotations:
            summary: "{{ $labels.instance }}, {{ $labels.subject }}: The servers do not know a link of this router. It is critical if they know none, or if the router has none."
            description: "Customers on this link get no routes. An uplink has no customers. Run `leasehold doctor` on the router for the evidence and the cure; see docs/reference/findings.md#routes-link-unknown."
        - alert: LeaseholdNodeUnscraped
          expr: "up{job=\"leasehold\"} == 0"
          for: 120s
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }}: Prometheus cannot read this node's metrics."
            description: "The node may be down. Run `leasehold doctor` there."
        - alert: LeaseholdAgentUnscraped
          expr: "up{job=\"leasehold-feed\"} == 0"
          for: 120s
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }}: Prometheus cannot read this agent's metrics."
            description: "The agent may be down. Run `leasehold doctor` there."
        - alert: LeaseholdRouterUnscraped
          expr: "up{job=\"leasehold-routes\"} == 0"
          for: 120s
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.instance }}: Prometheus cannot read this router's metrics."
            description: "If `leasehold routes` is down, new customers get no route. Run `leasehold doctor` there."
        - alert: LeaseholdClusterAbsent
          expr: "max by (cluster) (up{job=\"leasehold\"}) == 0 or absent(up{job=\"leasehold\"})"
          for: 60s
          labels: {severity: critical}
          annotations:
            summary: "Prometheus can read no node of the cluster."
            description: "If no node runs, relays get no answers. No other alert of Leasehold can fire now."
