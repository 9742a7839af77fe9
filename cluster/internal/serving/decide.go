package serving

import (
	"cmp"
	"time"

	"github.com/leasehold/leasehold/internal/partial"
)

// Limits are the times that the decision depends on.
type Limits struct {
	FreshFor time.Duration // for how long after its last confirmation a node is ready; at least the time of an election

	ReadHold, MaxStaleness, MaxIsolation time.Duration // see cluster.Config
}

// Contact is how well a node is in touch with its cluster. These facts cost no lock, so every query reads them.
type Contact struct {
	Confirmed bool          // a leader has confirmed since the node's start that it was up to date; false once it has diverged
	Age       time.Duration // of the newest confirmation
	Isolated  bool          // no majority of the voters answers
}

// Facts is all that a node knows about itself.
type Facts struct {
	Contact

	Diverged         error  // why its state differs from the majority's
	Restoring        bool   // it is still reading its newest snapshot
	HasCluster       bool   // it has been a member of a cluster
	Listed           bool   // the newest membership in its log has it
	Removed          bool   // the cluster has answered that it was removed
	Revoked          bool   // other nodes refuse its certificate
	HoldsReads       string // why it confirms no reads as leader until the agents have reported
	LeaderHoldsReads bool   // the leader gave that as the reason why it did not confirm this node

	// For a node that has read its own log, because it could not catch up after its start.
	Replayed      bool
	ReplayedAge   time.Duration   // of the newest entry
	ReplayRefusal partial.Refusal // why the log cannot be used

	// These change only the reasons, never the answer.
	Draining    bool
	DiskStalled error
	RaftEnded   bool
	Leads       bool
	KnowsLeader bool
	Unclear     string // why it cannot decide which cluster to join

	SnapshotRead, SnapshotSize int64 // while the node receives or installs the leader's snapshot: the octets received so far, and the total
}

// Answer is what a relay's query gets.
type Answer uint8

// A Partial answer is given at once. Otherwise the query first waits up to ReadHold for the leader. If the leader confirms it, its answer is
// complete in any case; Complete and None say what it gets if not.
const (
	None     Answer = iota // QueryTerminated, or silence over UDP
	Partial                // the leases that the node has, but never "that is all" or "no lease"
	Complete               // as if the leader had confirmed it
)

// Decision is how a node answers, and why.
type Decision struct {
	Answer  Answer
	Reasons Reasons // why the node is not ready; none if it is

	// Trusted is whether the last confirmation is so recent that it may stand in for a new one. Then the Answer is Complete, or the node is
	// isolated and already gives Partial ones, because a wait for the leader would outlast the trust.
	Trusted bool
	// Alone says for how long the node gives partial answers, or why it gives none. It is zero for a node that is not alone.
	Alone partial.Status
	// Recent is whether a partial DHCPv6 bulk answer ends with success: see partial.View.
	Recent bool
}

// Decide returns how a node with these facts answers. The first row that applies decides:
//
//	the node                                                        Answer    ready
//	is alone, knows nothing against its leases, within the limit    Partial   no
//	was confirmed within FreshFor and MaxStaleness, not removed     Complete  unless isolated, draining or stalled
//	any other                                                       None      only within FreshFor, so during an election
//
// isAlone, refusal and reasons have the details.
func Decide(f Facts, l Limits) Decision {
	d := Decision{Trusted: f.Confirmed && f.Age <= l.trustedFor() && !f.Removed}
	if l.isAlone(f.Contact) {
		d.Alone, d.Recent = decideAlone(&f, l)
	}
	switch {
	case d.Alone.Left > 0:
		d.Answer = Partial
	case d.Trusted:
		d.Answer = Complete
	}
	d.Reasons = reasons(&f, l, d.Answer)
	return d
}

// trustedFor returns for how long a confirmation is enough for a complete answer.
func (l Limits) trustedFor() time.Duration { return min(l.MaxStaleness, l.FreshFor) }

// isFresh reports whether the last confirmation is recent enough for a ready node.
func (l Limits) isFresh(c Contact) bool { return c.Confirmed && c.Age <= l.FreshFor }

// isAlone reports whether a query should not count on a leader. An isolated node would wait in vain, so it is alone as soon as that wait can no
// longer end with a complete answer. Whether other nodes are ready does not count: a node cannot know whom a router reaches.
func (l Limits) isAlone(c Contact) bool {
	return !l.isFresh(c) || c.Isolated && c.Age+l.ReadHold > l.trustedFor()
}

// decideAlone returns for how long a node that is alone gives partial answers, or why it gives none.
func decideAlone(f *Facts, l Limits) (s partial.Status, recent bool) {
	if why := refusal(f); why != "" {
		return partial.Status{Refusal: why}, false
	}
	limit := l.MaxIsolation
	switch {
	case f.Confirmed:
		s.Age = f.Age
		if l.MaxStaleness > l.FreshFor {
			// If a majority answers, other nodes are ready, and a router that got success would not ask them.
			recent, limit = f.Age <= l.MaxStaleness && f.Isolated, max(limit, l.MaxStaleness)
		}
	case f.Replayed:
		s.Age = f.ReplayedAge
	case limit > 0:
		return partial.Status{Refusal: cmp.Or(f.ReplayRefusal, partial.Starting)}, false
	}
	switch {
	case limit <= 0:
		s.Refusal = partial.TurnedOff
	case s.Age >= limit:
		s.Refusal = partial.TooOld
	default:
		s.Left = limit - s.Age
	}
	return s, recent
}

// refusal returns what the node knows against its own leases, or "".
func refusal(f *Facts) partial.Refusal {
	switch {
	case f.Diverged != nil:
		return partial.Damaged
	case f.Restoring:
		return partial.Starting
	case !f.HasCluster && !f.Confirmed: // a new node may be up to date a moment before it saves the id of its cluster
		return partial.NeverReady
	case f.Removed || !f.Listed:
		return partial.Removed
	case f.Revoked:
		return partial.Revoked
	case f.LeaderHoldsReads || f.HoldsReads != "":
		return partial.Restored
	}
	return ""
}

// reasons returns why the node is not ready. It leaves out those that only follow from another.
func reasons(f *Facts, l Limits, answer Answer) (r Reasons) {
	r.addIf(f.Diverged != nil, diverged)
	r.addIf(f.Draining, draining)
	givesPartial := answer == Partial && !f.Draining // that reason attracts virtual addresses, which must leave a node that stops
	switch {
	case f.DiskStalled != nil:
		r.addIf(givesPartial, partialAnswers)
		return r | disk
	case f.Restoring:
		return r | restoring
	case f.RaftEnded:
		return r | stopping
	case f.Removed || !f.Listed && f.HasCluster:
		r |= removed
	case !f.Listed:
		r |= joining
	}
	fresh := l.isFresh(f.Contact)
	r.addIf(f.Revoked && (f.Isolated || !fresh) && !f.Leads, revoked) // a node that the majority hears is not shut out by one with an old list
	r.addIf(f.Isolated, isolated)
	r.addIf(givesPartial, partialAnswers)
	switch {
	case fresh:
		return r
	case f.HoldsReads != "" && f.Leads, f.LeaderHoldsReads:
		return r | waiting
	}
	r.addIf(f.SnapshotSize > 0, receiving)
	r.addIf(!f.KnowsLeader && !f.Leads, noLeader)
	r.addIf(!f.Confirmed, replaying)
	r.addIf(f.Confirmed, stale)
	return r
}
