// Package notready writes and parses the reasons why a node is not ready. A reason is "KIND: explanation". Nodes send reasons to each other, to
// commands and in /readyz. Sender and receiver may run different releases. So the kinds never change, and code never parses the explanation.
package notready

import (
	"slices"
	"strings"
)

// Kind is the part of a reason before its first colon.
type Kind string

// The kinds of reasons.
const (
	Diverged  Kind = "diverged"  // the node's state may differ from the cluster's, so the node has taken itself out of service
	Disk      Kind = "disk"      // the disk with the node's log has stalled
	NoVote    Kind = "no vote"   // only in /readyz/voter: the node wants a vote, and has none yet
	Draining  Kind = "draining"  // the node is shutting down gracefully
	Restoring Kind = "restoring" // the node is reading its newest snapshot
	Receiving Kind = "receiving" // the node is receiving or installing the leader's snapshot
	Stopping  Kind = "stopping"  // Raft or the HTTP server has shut down
	Removed   Kind = "removed"   // the node was removed from the cluster
	Revoked   Kind = "revoked"   // the other nodes refuse the node's certificate
	Joining   Kind = "joining"   // the node is not a member of a cluster yet
	Isolated  Kind = "isolated"  // the node cannot reach a majority of the voters
	Partial   Kind = "partial"   // the node gives partial answers, so it is the best choice while no node is ready
	Waiting   Kind = "waiting"   // the leader waits for agents after an outage, a restore or a recovery
	NoLeader  Kind = "no leader" // the node knows no leader
	Replaying Kind = "replaying" // the node has not caught up since it started
	Stale     Kind = "stale"     // the node's last proof of being up to date is too old
)

// Reason returns a reason of this kind with the given explanation.
func (k Kind) Reason(explanation string) string { return string(k) + ": " + explanation }

// KindOf returns the kind of a reason. For a text without a colon it returns the whole text.
func KindOf(reason string) Kind {
	kind, _, _ := strings.Cut(reason, ":")
	return Kind(kind)
}

// Explanation returns a reason without its kind.
func Explanation(reason string) string {
	_, explanation, _ := strings.Cut(reason, ": ")
	return explanation
}

// Has reports whether any of the reasons has one of the kinds.
func Has(reasons []string, kinds ...Kind) bool {
	return slices.ContainsFunc(reasons, func(r string) bool { return slices.Contains(kinds, KindOf(r)) })
}

// The parts of a line of /readyz.
const (
	ready     = "ready"
	prefix    = "not ready: "
	separator = "; "
)

// Line returns the line that /readyz sends for these reasons, without its newline. No reasons means ready.
func Line(reasons []string) string {
	if len(reasons) == 0 {
		return ready
	}
	return prefix + strings.ReplaceAll(Join(reasons), "\n", " ")
}

// Join returns the reasons as one text.
func Join(reasons []string) string { return strings.Join(reasons, separator) }

// ParseLine is the inverse of Line; ok is false for any other text. An explanation that contains "; " is split there, and Join restores it.
func ParseLine(line string) (reasons []string, ok bool) {
	if rest, ok := strings.CutPrefix(line, prefix); ok {
		return strings.Split(rest, separator), true
	}
	return nil, line == ready
}

// IsReceiving reports whether a node gets the leader's snapshot, or is new and gets the log after it. Until then, the node does not know that it is a member.
func IsReceiving(reasons []string) bool {
	hearsLeader := Has(reasons, Replaying) && !Has(reasons, NoLeader)
	isNew := Has(reasons, Joining) && hearsLeader
	return isNew || Has(reasons, Receiving)
}

// HasOldState reports whether a node knows that its state is old. Its findings would blame agents that work.
func HasOldState(reasons []string) bool { return Has(reasons, Disk) || IsReceiving(reasons) }

// CanVote reports whether a voter with these reasons can be counted on for a majority. Waiting for agents holds up only relays.
func CanVote(reasons []string) bool {
	return !slices.ContainsFunc(reasons, func(r string) bool { return KindOf(r) != Waiting })
}
