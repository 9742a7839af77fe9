package diagnose

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	cureDiskStalled = "Look at the disk of the node's data directory, and for a backup that freezes it. The node goes on by itself when the disk does."
	cureNodeDown    = "Look at the node's own machine, and whether its line loses large packets (MTU). See A node is not ready in docs/troubleshooting.md."
	cureBehind      = "If its APPLIED rises in `leasehold status`, it is catching up: wait, and stop no node. Otherwise look at its machine, and whether its line loses large packets (MTU). See A node is not ready in docs/troubleshooting.md."
	cureSnapshot    = "Wait, and stop no node. `leasehold status` shows the progress."
	cureSlowDisk    = "Find what else keeps the storage busy, or move the data directory to a faster disk."
)

func nodeRules() []Rule {
	return []Rule{{
		ID: NodeRevoked, About: Node, Severity: Warning, Alert: 2 * time.Minute, Find: nodeRevoked,
		Means:    "The other nodes refuse a member, because its certificate is revoked.",
		Effect:   "Its relays must ask the other nodes. If a majority of the voters fails, new leases and complete answers stop.",
		Cure:     "Make a new certificate and copy it to the node, or stop the node and remove it. See A key is lost in docs/security.md.",
		Commands: []string{"leasehold tls revoked", "leasehold tls node NAME --renew"},
	}, {
		ID: DiskStalled, About: Node, Severity: Warning, Alert: 30 * time.Second, Find: diskStalled,
		Means:  "No write to a node's log has ended for twice raft.election_timeout (at least 2 s), as when its file system is frozen or its storage is cut off.",
		Effect: "The node is not ready and does not lead. Its relays and agents use the other nodes. If a majority of the voters fails, new leases and complete answers stop.",
		Cure:   cureDiskStalled, Commands: []string{"journalctl -k"},
	}, {
		ID: NodeDown, About: Node, Severity: Warning, Alert: 2 * time.Minute, Find: nodeDown, HiddenBy: []string{NoQuorum, NodeRevoked, DiskStalled},
		Means:  "A member does not answer, or is not ready. A restart that takes less than a minute does not count, unless the node needs a snapshot from the leader. Critical if no node is ready.",
		Effect: "Its relays must ask the other nodes. If a majority of the voters fails, new leases and complete answers stop.",
		Cure:   cureNodeDown, Commands: []string{"systemctl status leasehold", "leasehold doctor"},
	}, {
		ID: PeerBlocked, About: Node, Severity: Warning, Alert: 5 * time.Minute, Find: peerBlocked, HiddenBy: []string{NoQuorum, NodeDown},
		Means:  "A node runs, but another node does not reach one of its ports.",
		Effect: "A node that does not reach the leader gives relays no answer for free IPv4 addresses, and no complete DHCPv4 bulk answer. Between other nodes there is no effect until the leader changes.",
		Cure:   "Open the ports 5470 and 5471 (TCP) and 5472 (TCP and UDP) between all nodes, in both directions. " + cureMTU,
	}, {
		ID: Disk, About: Node, Severity: Warning, Alert: 10 * time.Minute, Find: diskFullOrSlow,
		Means:  "A node cannot take snapshots, or its disk has no room for two more, or more than one write in twenty took over 100 ms, or an fsync takes 250 ms.",
		Effect: "A node whose disk is full stops. A slow disk delays new leases, and can cause elections.",
		Cure:   "Make room in the node's data directory, or move it to a disk of its own.",
	}, {
		ID: "node-task-failing", About: Node, Severity: Warning, Alert: 30 * time.Minute, Find: failingTasks,
		Means:  "A node cannot do something that it repeats in the background: save one of its files, write the audit log, load changed certificates or keys, or take part in the gossip.",
		Effect: "The node answers on. A restart may fail, or lose what was not saved. Audit records that cannot be written go to the node's log.",
		Cure:   "Remove the cause that the error names. The node tries again by itself within 10 minutes, and the audit log with its next record.",
	}, {
		ID: "clock", About: Node, Severity: Warning, Alert: 15 * time.Minute, Find: clockSkew,
		Means:  "The clock of a node, an agent or a DHCP server is more than a minute off.",
		Effect: "A DHCP server can drop leases in use, above all when its clock is set forward, and give their addresses to other customers. " + effectAnyClock,
		Cure:   warnClockStep + " Look why NTP fails there:", Commands: []string{"timedatectl"},
	}, {
		ID: "certificate", About: Node, Severity: Warning, Alert: 5 * time.Minute, Find: expiringCertificates,
		Means:  "A certificate of a node or an agent, or their authority, ends within 30 days and in the last quarter of its lifetime. Critical within 7 days.",
		Effect: "When it has ended, new connections with it are refused: leases stop coming, or relays get no answers.",
		Cure:   "Renew it and copy it; no restart is needed. See Replace certificates in docs/security.md.",
	}, {
		ID: "node-config", About: Node, Severity: Warning, Alert: 30 * time.Minute, Find: nodeConfig,
		Means:  "A node has refused its file at a reload, or has lowered a limit because it may not open enough files.",
		Effect: "The node does not do what its file says.",
		Cure:   "Correct the file on that node, and reload it.", Commands: []string{"leasehold config check /etc/leasehold/leasehold.yaml", "systemctl reload leasehold"},
	}}
}

// isStarting reports whether a node has started so recently that it need not be ready yet. Reading a large state takes longer than finding a
// leader.
func isStarting(o *adminv1.Overview, n *adminv1.NodeStatus) bool {
	grace := time.Minute
	if hasReason(n, notready.NoLeader) {
		grace = 20 * time.Second
	}
	return slices.ContainsFunc(o.GetFacts(), func(f *adminv1.NodeFacts) bool {
		return f.GetName() == n.GetName() && milliseconds(f.GetUptimeMs()) < grace
	})
}

func nodeRevoked(o *adminv1.Overview) (out []*Finding) {
	for _, n := range o.GetStatus().GetNodes() {
		if hasReason(n, notready.Revoked) || slices.ContainsFunc(o.GetFacts(), func(f *adminv1.NodeFacts) bool { return f.GetName() == n.GetName() && f.GetRevoked() }) {
			out = append(out, &Finding{Subject: n.GetName(), Title: "The certificate of " + n.GetName() + " is revoked"})
		}
	}
	return out
}

func diskStalled(o *adminv1.Overview) (out []*Finding) {
	for _, n := range o.GetStatus().GetNodes() {
		if hasReason(n, notready.Disk) {
			f := &Finding{Subject: n.GetName(), Title: "The disk of " + n.GetName() + " has stalled", Evidence: notready.Join(n.GetReasons()), Cure: cureDiskStalled}
			out = append(out, withPartial(f, o, n))
		}
	}
	return out
}

func nodeDown(o *adminv1.Overview) (out []*Finding) {
	nodes := o.GetStatus().GetNodes()
	anyReady := slices.ContainsFunc(slices.Concat(nodes, o.GetStatus().GetFounding().GetNodes()), (*adminv1.NodeStatus).GetReady)
	if n := newReceiver(o); n != nil {
		nodes = []*adminv1.NodeStatus{n}
	}
	for _, n := range nodes {
		why := strings.Join(n.GetReasons(), "; ")
		f := &Finding{Subject: n.GetName(), Title: n.GetName() + " is not ready", Evidence: why, Cure: cureNodeDown}
		_, port, _ := net.SplitHostPort(n.GetRaftAddress())
		switch {
		case why == "" || hasReason(n, notready.Draining) || slices.Contains(o.GetStopping(), n.GetName()):
			continue
		case n.GetState() == stateUnreachable && n.GetName() == o.GetStatus().GetLeader() && len(blockedFrom(o, n)) > 0:
			continue // it leads Raft and gossips, so it runs: peerBlocked reports it
		case n.GetState() == stateUnreachable:
			f.Title, f.Evidence = n.GetName()+" does not answer", n.GetGrpcAddress()+": "+terminal.WithoutAddress(n.GetGrpcAddress(), why)
			f.Cure, f.Commands = "Look whether it runs. If it does, the network or a firewall cuts it off. "+cureMTU+" On "+n.GetName()+":", []string{"systemctl status leasehold", "leasehold doctor"}
		case hasReason(n, notready.Receiving):
			f.Title, f.Evidence, f.Cure = n.GetName()+" is loading a snapshot", snapshotProgress(n), cureSnapshot
		case isStarting(o, n) && !hasReason(n, notready.Diverged, notready.Removed, notready.Waiting, notready.Isolated):
			continue
		case hasReason(n, notready.Restoring):
			f.Title, f.Cure = n.GetName()+" is loading a snapshot", cureSnapshot
		case hasReason(n, notready.NoLeader) && Leader(o.GetStatus()) != "":
			f.Title, f.Cure = n.GetName()+" does not hear the leader", fmt.Sprintf("Open its port %s (TCP) to all nodes. %s", port, cureMTU)
		case hasReason(n, notready.Waiting):
			f.Cure = "Start the agents and their DHCP servers: the leader waits until they have reported which leases were renewed. " +
				"If no server of a source can start, stop its agents. The leader then waits only as long as for agents to connect."
			f.Commands = []string{"leasehold sources"}
		case hasReason(n, notready.Replaying, notready.Stale) && !hasReason(n, notready.NoLeader):
			f.Cure = cureBehind
		}
		if !anyReady {
			f.Severity, f.Effect = Critical, "No node is known to be ready, so relays may get no complete answers."
		}
		out = append(out, withPartial(f, o, n))
	}
	return out
}

// blockedFrom returns the names of the nodes that hear n in the gossip, and get no answer from its gRPC port.
func blockedFrom(o *adminv1.Overview, n *adminv1.NodeStatus) (from []string) {
	for _, f := range o.GetFacts() {
		if slices.Contains(f.GetUnreachable(), n.GetName()) {
			from = append(from, f.GetName())
		}
	}
	return from
}

func peerBlocked(o *adminv1.Overview) (out []*Finding) {
	for _, n := range o.GetStatus().GetNodes() {
		from := blockedFrom(o, n)
		if len(from) == 0 {
			continue
		}
		who := strings.Join(from, " and ")
		f := &Finding{Subject: n.GetName(), Title: fmt.Sprintf("%s cannot reach %s", who, n.GetName()),
			Evidence: fmt.Sprintf("no answer from %s, although the node is heard in the gossip", n.GetGrpcAddress()),
			Effect:   "After a change of leader, agents or relays at one of these nodes may get no answers."}
		if n.GetName() == Leader(o.GetStatus()) && slices.ContainsFunc(o.GetSources().GetSources(), (*adminv1.Source).GetIpv4) {
			f.Size = sizeUnknown
			f.Effect = fmt.Sprintf("DHCPv4 proofs come from the leader, %s. So relays that ask %s get no answer for free IPv4 addresses, and their DHCPv4 bulk queries end in doubt. "+
				"Leases in force are answered.", n.GetName(), who)
		}
		out = append(out, f)
	}
	return out
}

const (
	minSnapshotSize = 32 << 20               // the minimum size, in octets, that is assumed for a snapshot and its log
	slowWriteGrace  = 5 * time.Minute        // how long after a node's start slow writes are not reported; they are normal while it catches up
	syncLimit       = 500 * time.Millisecond // docs/requirements.md
)

// hasSlowSyncs reports whether a node's disk comes near syncLimit.
func hasSlowSyncs(n *adminv1.NodeFacts) bool { return milliseconds(n.GetSyncMs()) >= syncLimit/2 }

func diskFullOrSlow(o *adminv1.Overview) (out []*Finding) {
	for _, n := range o.GetFacts() {
		switch needed := 2 * max(n.GetSnapshotSize(), minSnapshotSize); {
		case n.GetSnapshotError() != "":
			out = append(out, &Finding{Subject: n.GetName(), Title: n.GetName() + " cannot take snapshots", Evidence: n.GetSnapshotError(),
				Effect: "Its log grows until the disk is full, and the node may not start again.",
				Cure:   "Do not restart the node. Look at the room, the inodes (df -i) and the permissions of its data directory. It tries again each minute."})
		case n.DiskFree != nil && n.GetDiskFree() < needed:
			out = append(out, &Finding{Subject: n.GetName(), Title: "The disk of " + n.GetName() + " is nearly full",
				Evidence: fmt.Sprintf("%d MiB are free; two snapshots need %d MiB", n.GetDiskFree()>>20, needed>>20)})
		case hasSlowSyncs(n):
			out = append(out, &Finding{Subject: n.GetName(), Title: "The disk of " + n.GetName() + " is slow", Cure: cureSlowDisk,
				Evidence: fmt.Sprintf("an fsync takes %d ms; the limit is %d ms", n.GetSyncMs(), syncLimit.Milliseconds()),
				Effect:   "New leases, answers and elections take longer. Beyond the limit, the cluster may have no leader."})
		case milliseconds(n.GetUptimeMs()) > slowWriteGrace && n.GetSlowWrites() > max(n.GetWrites()/20, 10):
			out = append(out, &Finding{Subject: n.GetName(), Title: "The disk of " + n.GetName() + " is slow",
				Evidence: fmt.Sprintf("%d of %d writes took more than 100 ms", n.GetSlowWrites(), n.GetWrites())})
		}
	}
	return out
}

func failingTasks(o *adminv1.Overview) (out []*Finding) {
	for _, n := range o.GetFacts() {
		var why []string
		tasks := slices.Sorted(maps.Keys(n.GetFailing()))
		for _, task := range tasks {
			why = append(why, n.GetFailing()[task])
		}
		if len(tasks) > 0 {
			out = append(out, &Finding{Subject: n.GetName(), Title: n.GetName() + " cannot " + strings.Join(tasks, ", nor "), Evidence: strings.Join(why, "; ")})
		}
	}
	return out
}

const effectAnyClock = "Times in logs mislead, and certificates may be refused."

// warnClockStep belongs before each advice to correct the clock of a DHCP server.
const warnClockStep = "On a DHCP server's machine, read Wrong clocks in docs/troubleshooting.md before you set the clock, start NTP or reboot: a jump forward ends leases in use."

// describeClockSkew describes a clock that is more than a minute off. It returns "" for other clocks.
func describeClockSkew(whose string, ms int64, from string) string {
	off, side := milliseconds(ms), "ahead of"
	if off < 0 {
		side = "behind"
	}
	if off.Abs() <= clockTolerance {
		return ""
	}
	return fmt.Sprintf("The wall clock of %s is %v %s %s", whose, off.Abs().Round(time.Second), side, from)
}

func clockSkew(o *adminv1.Overview) (out []*Finding) {
	for _, n := range o.GetStatus().GetNodes() {
		if off := describeClockSkew(n.GetName(), n.GetWallOffsetMs(), "cluster time"); off != "" {
			out = append(out, &Finding{Subject: n.GetName(), Title: off, Effect: "Leases run by cluster time. " + effectAnyClock,
				Cure: "Check NTP on that machine. See Wrong clocks in docs/troubleshooting.md.", Commands: []string{"timedatectl"}})
		}
	}
	var named []*adminv1.Agent
	var ofNamed []*Finding
	return append(out, findAtAgents(o, func(s *adminv1.Source, a *adminv1.Agent) *Finding {
		off := describeClockSkew("agent "+a.GetInstance(), a.GetAgentSkewMs(), "the leader's")
		if off == "" {
			off = describeClockSkew("the DHCP server of agent "+a.GetInstance(), a.GetServerSkewMs(), "the leader's")
		}
		if off == "" {
			return nil
		}
		if i := slices.IndexFunc(named, func(b *adminv1.Agent) bool { return haveSameClocks(a, b) }); i >= 0 {
			ofNamed[i].Customers += s.GetBindings()
			return nil
		}
		f := &Finding{About: Source, Title: off, Customers: s.GetBindings()}
		named, ofNamed = append(named, a), append(ofNamed, f)
		return f
	})...)
}

// clockTolerance is by how much two clocks may differ before one counts as wrong.
const clockTolerance = time.Minute

// haveSameClocks reports whether two sources' reports are of one agent, and show the same errors. One agent may read servers on several machines.
func haveSameClocks(a, b *adminv1.Agent) bool {
	isNear := func(x, y int64) bool { return milliseconds(x-y).Abs() <= clockTolerance }
	isOneAgent := a.GetInstance() == b.GetInstance() && a.GetHost() == b.GetHost()
	return isOneAgent && isNear(a.GetAgentSkewMs(), b.GetAgentSkewMs()) && isNear(a.GetServerSkewMs(), b.GetServerSkewMs())
}

// certificateFinding returns a finding if a certificate expires soon or has expired, and nil otherwise.
func certificateFinding(o *adminv1.Overview, whose string, c *adminv1.CertificateEnd) *Finding {
	end := time.Unix(c.GetNotAfter(), 0).UTC()
	left := end.Sub(time.UnixMilli(o.GetTimeMs()))
	stage := certificate.Stage(time.Duration(c.GetLifetime())*time.Second, left)
	if c.GetNotAfter() == 0 || stage == certificate.Far {
		return nil
	}
	f := &Finding{Title: fmt.Sprintf("A certificate of %s ends in %s", whose, Span(left)), Evidence: c.GetKey() + ", or its authority: " + end.Format("2006-01-02 15:04 MST")}
	if stage == certificate.Ended {
		f.Title = "A certificate of " + whose + " has expired"
	}
	if stage != certificate.WithinMonth {
		f.Severity = Critical
	}
	return f
}

func expiringCertificates(o *adminv1.Overview) (out []*Finding) {
	for _, n := range o.GetFacts() {
		var first *adminv1.CertificateEnd
		for _, c := range n.GetCertificates() {
			if certificateFinding(o, "", c) != nil && (first == nil || c.GetNotAfter() < first.GetNotAfter()) {
				first = c
			}
		}
		if f := certificateFinding(o, n.GetName(), first); f != nil {
			f.Subject = n.GetName()
			out = append(out, f)
		}
	}
	return append(out, findAtAgents(o, func(_ *adminv1.Source, a *adminv1.Agent) *Finding {
		f := certificateFinding(o, "agent "+a.GetInstance(), a.GetCertificate())
		if f != nil {
			f.About = Source
		}
		return f
	})...)
}

func nodeConfig(o *adminv1.Overview) (out []*Finding) {
	for _, n := range o.GetFacts() {
		if why := n.GetReloadError(); why != "" {
			out = append(out, &Finding{Subject: n.GetName(), Title: n.GetName() + " has refused its changed file", Evidence: why,
				Effect: "The node goes on with its previous configuration. If the file has a mistake, its next start fails."})
		} else if lowered := n.GetLoweredLimits(); lowered != "" {
			out = append(out, &Finding{Subject: n.GetName(), Title: n.GetName() + " may not open enough files", Evidence: lowered,
				Effect: "The node takes fewer relays at once than its file says.", Cure: "Raise LimitNOFILE of its unit, and restart it (docs/limits.md)."})
		}
	}
	return out
}
