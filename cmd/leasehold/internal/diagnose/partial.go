package diagnose

import (
	"fmt"
	"strings"
	"time"

	"github.com/leasehold/leasehold/internal/notready"
	"github.com/leasehold/leasehold/internal/partial"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// refusals explains why a node gives no partial answers. The cure is that of the node alone; %s is its name.
var refusals = map[partial.Refusal]struct{ why, cure string }{
	partial.TurnedOff:  {"its read.max_isolation is 0s", "For partial answers from %s, set its read.max_isolation to 24h, and restart it."},
	partial.TooOld:     {"its leases are older than read.max_isolation", "For partial answers from %s, check its clock, or raise its read.max_isolation and restart it."},
	partial.Removed:    {"it was removed from the cluster", "Stop %s, or add it as a new node."},
	partial.Revoked:    {"its certificate is revoked", "For partial answers from %s, give it a new certificate."},
	partial.Damaged:    {"its data is damaged", "For %s, see Damaged files in docs/recovery.md."},
	partial.Restored:   {"its leases were restored or recovered, and the agents have not reported since", "%s answers when it has a leader and the agents have reported."},
	partial.NeverReady: {"it has not yet had all of the cluster's leases", "%s answers when it has caught up with a leader."},
	partial.Starting:   {"it is still starting", "Give %s a moment to read its leases."},
}

// describePartial says whether a node gives partial answers, until when, or why not. It returns "" for a node that is up to date, stops or does
// not answer.
func describePartial(o *adminv1.Overview, n *adminv1.NodeStatus) (text, cure string) {
	if n.GetReady() || n.GetState() == stateUnreachable || hasReason(n, notready.Draining) {
		return "", ""
	}
	var p *adminv1.PartialAnswers
	for _, f := range o.GetFacts() {
		if f.GetName() == n.GetName() {
			p = f.GetPartial()
		}
	}
	gives, none := n.GetName()+" gives partial answers", n.GetName()+" gives no partial answers"
	switch left := milliseconds(p.GetLeftMs()); {
	case p == nil && hasReason(n, notready.Partial): // the node gives partial answers, but the overview has no details about them
		return gives, ""
	case p == nil && hasReason(n, notready.Stale, notready.Replaying) && !hasReason(n, notready.Receiving):
		return none + ", and does not say why", ""
	case left > 0:
		until := time.UnixMilli(o.GetTimeMs()).Add(left).UTC().Format("2006-01-02 15:04 UTC")
		return fmt.Sprintf("%s for another %s, until %s (read.max_isolation); its leases are %s old", gives, Span(left), until, Span(milliseconds(p.GetAgeMs()))), ""
	case p.GetRefusal() == "":
		return "", ""
	}
	r, known := refusals[partial.Refusal(p.GetRefusal())]
	if !known {
		return none + ": " + p.GetRefusal(), ""
	}
	return none + ": " + r.why, fmt.Sprintf(r.cure, n.GetName())
}

// withPartial adds to a finding what relays get from these nodes. The finding must have its cure, because this adds to it.
func withPartial(f *Finding, o *adminv1.Overview, nodes ...*adminv1.NodeStatus) *Finding {
	for _, n := range nodes {
		text, cure := describePartial(o, n)
		if text != "" {
			f.Evidence = strings.TrimPrefix(f.Evidence+". "+text, ". ")
		}
		if cure != "" && !hasReason(n, notready.Restoring, notready.Receiving) { // only waiting helps such a node, and the finding says so
			f.Cure += " " + cure
		}
	}
	return f
}
