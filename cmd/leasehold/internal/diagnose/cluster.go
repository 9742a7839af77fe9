package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// cureMTU follows the advice to open ports: a line that loses only large packets looks like a closed port.
const cureMTU = "If the ports are open, check whether large packets are lost (MTU)."

const cureNoQuorum = "Start the missing voters, or repair the network to them. " + cureMTU +
	" If the voters are only cut off, they may have a leader: run doctor there. " +
	"Only if they are lost for good, see Lost quorum in docs/recovery.md."

func clusterRules() []Rule {
	return []Rule{{
		ID: NoQuorum, About: Cluster, Severity: Critical, Alert: 30 * time.Second, Find: noQuorum,
		Unless:   "leasehold_leader == 1", // a node that is cut off cannot know that the others go on
		Means:    "No node that answers knows a leader.",
		Effect:   "These nodes get no lease changes, and give at most partial answers. A relay that restarts now, and reaches no other node, lacks the routes of new customers.",
		Cure:     cureNoQuorum,
		Commands: []string{"leasehold status"},
	}, {
		ID: NothingStored, About: Cluster, Severity: Critical, Alert: 30 * time.Second, Find: nothingStored, HiddenBy: []string{NoQuorum},
		Means:    "The cluster has a leader, but its log has stood still for 25 s. Or an agent's changes have waited for a minute, and no source has stored any meanwhile.",
		Effect:   "New and moved customers are missing, also from answers that end with success. The agents keep the changes.",
		Cure:     "Check whether the lines between the nodes, and from the agents, lose large packets (MTU). Then look at the nodes' disks, and at the leader's log.",
		Commands: []string{"ping -M do -s 1452 NODE", "journalctl -u leasehold -p warning"},
	}, {
		ID: "not-founded", About: Cluster, Severity: Critical, Alert: 5 * time.Minute, Find: notFounded,
		Unless: "leasehold_leader == 1",
		Means:  "The node is in no cluster yet, and waits for others.",
		Effect: "This node answers no relay.",
		Cure:   "Start all nodes, and open the ports 5470 to 5472 between them.",
	}, {
		ID: "no-redundancy", About: Cluster, Severity: Warning, Alert: 5 * time.Minute, Find: noRedundancy,
		Means:  "The cluster has two voters, a voter cannot reach the Raft port of another, or a node that the cluster needs has no vote yet. The last is a note in the first minute of that node.",
		Effect: "If a voter stops, new leases and complete answers stop. If its disk is lost too, the cluster must be recovered.",
		Cure: "Stop no node now. If a node cannot reach another, check the firewalls, and the address that DNS gives for its name. " +
			"A new node gets its vote at most 10 s after it has caught up. If there are only two nodes, add a third.", Commands: []string{"leasehold status"},
	}, {
		ID: "dns", About: Cluster, Severity: Warning, Alert: 5 * time.Minute, Find: unresolvedNames,
		Means:  "DNS does not give a node the address of another member.",
		Effect: "Nodes, agents and routers use the last address that they know. An agent or a router that starts now finds no node by name.",
		Cure:   "Repair DNS, or write the nodes' names into /etc/hosts.",
	}, {
		ID: "leader-unstable", About: Cluster, Severity: Warning, Alert: 5 * time.Minute, Find: leaderUnstable, HiddenBy: []string{NoQuorum, NothingStored},
		Means:  "A node has lost its leader, or as leader its majority, four times in 15 minutes. Planned restarts do not count.",
		Effect: "Each election holds up answers for up to two seconds.",
		Cure:   "Look for lost packets between the nodes, a busy machine or a slow disk. Between distant sites, raise raft.leader_lease, raft.heartbeat_timeout and raft.election_timeout.",
	}, {
		ID: NodesDiffer, About: Cluster, Severity: Warning, Alert: 30 * time.Minute, Find: nodesDiffer,
		Means:  "Nodes run different versions, or their files make them answer relays differently. It is a note for an hour after a node has started.",
		Effect: "A relay that moves to another node may be refused there, or see other things.",
		Cure:   "Finish the upgrade, or make the files alike. `leasehold policy import` moves stanzas from the files into the cluster.",
	}, {
		ID: "other-cluster", About: Cluster, Severity: Warning, Alert: 30 * time.Minute, Find: otherCluster,
		Means:  "Nodes of another cluster are in this cluster's gossip.",
		Effect: "A new node may not know which cluster to join.",
		Cure:   "Correct cluster.join or cluster.name. See Two clusters hear each other in docs/troubleshooting.md.",
	}}
}

const stateUnreachable = "unreachable" // the state of a node that does not answer

// hasReason reports whether a node is not ready, and gives a reason of one of these kinds.
func hasReason(n *adminv1.NodeStatus, kinds ...notready.Kind) bool {
	return notready.Has(n.GetReasons(), kinds...)
}

// Leader returns the name of the leader, or "" if none is known. If the node that was asked hears no leader, it is the member that says that
// it leads and is ready. A member that itself knows no leader does not lead: a node that receives a snapshot does not learn that the sender has
// stepped down.
func Leader(status *adminv1.StatusResponse) string {
	leader, term := status.GetLeader(), status.GetTerm()
	if slices.ContainsFunc(status.GetNodes(), func(n *adminv1.NodeStatus) bool { return n.GetName() == leader && hasReason(n, notready.NoLeader) }) {
		leader = ""
	}
	known := leader != ""
	for _, n := range status.GetNodes() {
		if !known && n.GetState() == "leader" && n.GetReady() && n.GetTerm() >= term {
			leader, term = n.GetName(), n.GetTerm()
		}
	}
	return leader
}

func noQuorum(o *adminv1.Overview) []*Finding {
	if Leader(o.GetStatus()) != "" || o.GetStatus().GetFounding() != nil {
		return nil
	}
	var silent, receiving []string
	voters, stuck := 0, true
	for _, n := range o.GetStatus().GetNodes() {
		if !n.GetVoter() {
			continue
		}
		if voters++; n.GetState() == stateUnreachable {
			silent = append(silent, n.GetName())
		} else if hasReason(n, notready.Receiving) {
			receiving = append(receiving, n.GetName()+" cannot vote while it loads a snapshot: "+snapshotProgress(n))
		} else { // an election takes a few seconds, in which nodes stay ready
			stuck = stuck && hasReason(n, notready.Isolated, notready.NoLeader, notready.Disk) && !isStarting(o, n)
		}
	}
	if voters == 0 || !stuck && 2*len(silent) < voters {
		return nil
	}
	evidence := fmt.Sprintf("%d of %d voters answer", voters-len(silent), voters)
	if len(silent) > 0 {
		evidence += "; no answer from " + strings.Join(silent, ", ")
	}
	f := &Finding{Title: "The cluster has no leader", Evidence: evidence, Cure: cureNoQuorum}
	if 2*len(silent) > voters { // these may go on by themselves
		f.Title = "The nodes that answer have no majority"
		if o.GetNode() != "" {
			f.Evidence += ". That is what " + o.GetNode() + " sees: the others may run, and have a leader"
		}
	}
	f.Evidence = strings.Join(append([]string{f.GetEvidence()}, receiving...), ". ")
	if len(nodeRevoked(o)) > 0 {
		f.Evidence += ". Certificates of nodes are revoked"
		f.Cure = "Give the revoked nodes new certificates, and start the other voters. See A key is lost in docs/security.md."
	} else if 2*len(silent) < voters && 2*(len(silent)+len(receiving)) >= voters {
		f.Cure = cureSnapshot + " The nodes elect a leader when the snapshot is loaded, or sooner if you start a missing voter."
	} else if 2*len(silent) < voters && slices.ContainsFunc(o.GetFacts(), hasSlowSyncs) {
		f.Evidence += ". That is a majority, but disks are slow"
		f.Cure = cureSlowDisk
	} else if 2*len(silent) < voters && len(unresolvedNames(o))+len(diskStalled(o)) == 0 {
		f.Evidence += ". That is a majority, so their Raft ports are probably closed to each other, or large packets are lost"
	}
	nodes := o.GetStatus().GetNodes()
	if !slices.ContainsFunc(nodes, func(n *adminv1.NodeStatus) bool { return n.GetReady() || hasReason(n, notready.Partial) }) {
		f.Effect = "These nodes get no lease changes, and give relays no leases. A relay that restarts now, and reaches no other node, lacks all routes."
	}
	return []*Finding{withPartial(f, o, nodes...)}
}

// longStandstill is longer than it takes to replace one leader that commits nothing.
const longStandstill = 25 * time.Second

func nothingStored(o *adminv1.Overview) []*Finding {
	evidence := cmp.Or(describeStandstill(o), describeWaitingChanges(o))
	if evidence == "" {
		return nil
	}
	return []*Finding{{Title: "The cluster stores no leases", Evidence: evidence}}
}

// describeStandstill returns "" unless a node has proof that the log stands still.
func describeStandstill(o *adminv1.Overview) string {
	for _, n := range o.GetFacts() {
		if still := milliseconds(n.GetStandstillMs()); still > longStandstill {
			return fmt.Sprintf("%s is in touch with a leader, and has got next to no entries for %s", n.GetName(), Span(still))
		}
	}
	return ""
}

// describeWaitingChanges returns "" unless changes wait while no source stores any. The log may go on with the leader's own entries.
func describeWaitingChanges(o *adminv1.Overview) (evidence string) {
	if !slices.ContainsFunc(o.GetStatus().GetNodes(), func(n *adminv1.NodeStatus) bool { return n.GetName() == o.GetNode() && n.GetReady() }) {
		return "" // this node may lack the newest batches
	}
	for _, s := range o.GetSources().GetSources() {
		if o.GetStatus().GetClockMs()-s.GetLastBatchMs() <= time.Minute.Milliseconds() {
			return ""
		}
		for _, a := range s.GetAgents() {
			if lag := milliseconds(a.GetLagMs()); a.GetConnected() && lag > time.Minute {
				evidence = fmt.Sprintf("the changes of %s have waited for %s", s.GetName(), Span(lag))
			}
		}
	}
	return evidence
}

func notFounded(o *adminv1.Overview) []*Finding {
	f := o.GetStatus().GetFounding()
	if f == nil || newReceiver(o) != nil {
		return nil
	}
	var causes []string
	founders := 0
	for _, n := range f.GetNodes() {
		switch {
		case n.GetState() == stateUnreachable:
			causes = append(causes, fmt.Sprintf("%s was found, but does not answer: all nodes must be able to reach %s (TCP).", n.GetName(), n.GetGrpcAddress()))
		case n.GetState() != "starting" && hasReason(n, notready.NoLeader):
			causes = append(causes, fmt.Sprintf("%[1]s is in a cluster that has no leader yet. If this lasts for more than a minute, it has the data of an earlier cluster: "+
				"start the other nodes of that earlier cluster. If nobody needs that cluster, empty the data directory of %[1]s (docs/recovery.md), and set its "+
				"cluster.bootstrap_expect to that of the new nodes: they have no cluster yet that it could join. "+
				"The node then loses the leases and the policy of the earlier cluster.", n.GetName()))
		}
		if n.GetVoter() {
			founders++
		}
	}
	if founders < int(f.GetExpected()) {
		causes = append(causes, "A node that is missing here does not run, or its gossip port is not open to all nodes (5472, TCP and UDP).")
	}
	return []*Finding{{Title: "The node is in no cluster yet", Cure: strings.Join(causes, " ")}}
}

func unresolvedNames(o *adminv1.Overview) []*Finding {
	var evidence []string
	for _, f := range o.GetFacts() {
		for _, n := range o.GetStatus().GetNodes() {
			// Kubernetes has no name for a pod that is down.
			expected := n.GetState() == stateUnreachable && o.GetStatus().GetLeader() != "" || hasReason(n, notready.Draining)
			if why, failed := f.GetUnresolved()[n.GetName()]; failed && !expected {
				evidence = append(evidence, f.GetName()+": "+why)
				break
			}
		}
	}
	if len(evidence) == 0 {
		return nil
	}
	return []*Finding{{Title: "DNS does not resolve the names of nodes", Evidence: strings.Join(evidence, "; ")}}
}

// unstableLeaderLosses is how often one node must lose its leader within 15 minutes to cause a finding.
const unstableLeaderLosses = 4

func leaderUnstable(o *adminv1.Overview) []*Finding {
	var counts, names []string
	elections := false // whether they explain the losses; a node that only loses contact begins no term
	for _, n := range o.GetFacts() {
		if n.GetLeaderLosses() >= unstableLeaderLosses {
			names, elections = append(names, n.GetName()), elections || n.NewTerms == nil || n.GetNewTerms() >= unstableLeaderLosses
			counts = append(counts, fmt.Sprintf("%s %d times", n.GetName(), n.GetLeaderLosses()))
		}
	}
	if len(counts) == 0 {
		return nil
	}
	f := &Finding{Title: "The cluster loses its leader again and again", Evidence: "in 15 minutes: " + strings.Join(counts, ", ")}
	if who := strings.Join(names, " and "); !elections {
		f.Title = "The contact between the leader and " + who + " breaks again and again"
		f.Effect = "Each time, relays that ask " + who + " wait, or get partial answers."
		f.Cure = "Look for lost packets on the line of " + who + ", and for a busy machine."
	}
	return []*Finding{f}
}

// describeDifferences returns a text that lists each node with its value. It returns "" if all nodes have the same value. It skips nodes with
// an empty value, because empty means unknown.
func describeDifferences[T interface{ GetName() string }](nodes []T, value func(T) string) string {
	var values, parts []string
	for _, n := range nodes {
		if v := value(n); v != "" {
			values, parts = append(values, v), append(parts, n.GetName()+" has "+v)
		}
	}
	if len(slices.Compact(values)) < 2 {
		return ""
	}
	return strings.Join(parts, "; ")
}

// describeDifferentLimits is describeDifferences for the nodes' limits, without the settings that all have in common.
func describeDifferentLimits(nodes []*adminv1.NodeFacts) string {
	settings := func(n *adminv1.NodeFacts) []string { return strings.Split(n.GetLimits(), ", ") }
	return describeDifferences(nodes, func(n *adminv1.NodeFacts) string {
		own := slices.DeleteFunc(settings(n), func(setting string) bool {
			return !slices.ContainsFunc(nodes, func(o *adminv1.NodeFacts) bool { return o.GetLimits() != "" && !slices.Contains(settings(o), setting) })
		})
		if len(own) == 0 {
			return "no such setting"
		}
		return strings.Join(own, ", ")
	})
}

// PoliciesDiffer reports whether the nodes' files make them answer relays differently.
func PoliciesDiffer(status *adminv1.StatusResponse) bool {
	return describeDifferences(status.GetNodes(), (*adminv1.NodeStatus).GetPolicy) != ""
}

// upgradeGrace is how long differences between nodes are only a note after a node has started. In this time an upgrade, or a change that needs
// a restart of each node, is probably still in progress.
const upgradeGrace = time.Hour

func nodesDiffer(o *adminv1.Overview) []*Finding {
	severity := Warning
	if slices.ContainsFunc(o.GetFacts(), func(n *adminv1.NodeFacts) bool { return milliseconds(n.GetUptimeMs()) < upgradeGrace }) {
		severity = Note
	}
	if versions := describeDifferences(o.GetStatus().GetNodes(), (*adminv1.NodeStatus).GetVersion); versions != "" { // different versions can explain all other differences
		return []*Finding{{Title: "The nodes run different versions", Severity: severity, Evidence: versions, Effect: "What needs the newest format level is refused.",
			Cure: "Upgrade the remaining nodes. See Upgrade the nodes in docs/upgrade.md."}}
	}
	var evidence []string
	if PoliciesDiffer(o.GetStatus()) {
		// The differences can be listed only from the nodes' facts. If the overview has no facts, tell the operator what to compare.
		if evidence = slices.Clone(o.GetPolicyDifferences()); len(o.GetFacts()) == 0 {
			evidence = []string{"compare requestors, relay_data, active and sensitive_options in their leasehold.yaml"}
		}
	}
	if limits := describeDifferentLimits(o.GetFacts()); limits != "" {
		evidence = append(evidence, limits)
	}
	if len(evidence) == 0 {
		return nil
	}
	return []*Finding{{Title: "The nodes do not answer all relays alike", Severity: severity, Evidence: strings.Join(evidence, "; "),
		Cure: "Make the nodes' files alike and reload them, or move their stanzas into the cluster.", Commands: []string{"leasehold policy import --dry-run"}}}
}

func otherCluster(o *adminv1.Overview) []*Finding {
	var others []string
	for _, c := range o.GetStatus().GetOtherClusters() {
		var nodes []string
		for _, m := range c.GetNodes() {
			nodes = append(nodes, fmt.Sprintf("%s (%s)", m.GetName(), m.GetGrpcAddress()))
		}
		others = append(others, c.GetClusterId()+", with "+strings.Join(nodes, ", "))
	}
	if len(others) == 0 {
		return nil
	}
	return []*Finding{{Title: "Another cluster is in the gossip", Evidence: strings.Join(others, "; ")}}
}
