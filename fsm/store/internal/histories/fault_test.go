package histories

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// fault is a way in which a store can be wrong. In the comments below, a known client is a client that uses the address, and whose lease has been reported
// to the store (see truth.known).
type fault string

const (
	ended       fault = "ended"     // a known client uses the address, but the store has no lease (DHCPv6) or calls the address free (DHCPv4)
	wrongClient fault = "client"    // the answer names a client that does not use the address, although a known client uses it
	wrongPort   fault = "port"      // the answer has a wrong port or none, although the right port was reported
	denied      fault = "denied"    // DHCPv4: two known clients use the address, and a query for the second one gets "no lease"
	withheld    fault = "withheld"  // DHCPv4: a query for the address gets no answer, although a known client uses it
	unwarned    fault = "unwarned"  // two known clients use the address, but no conflict is shown
	unsettled   fault = "unsettled" // the answer is still wrong after all outages have ended and the client has renewed
	stale       fault = "stale"     // the answer has a released lease, although all agents are up to date
	staleAway   fault = "staleaway" // the answer has a released lease, while some agent is not up to date
	silence     fault = "silence"   // DHCPv4: a query for a released address gets no answer, although all agents are up to date
	alarm       fault = "alarm"     // a conflict is shown, although the address has never had two clients at once
	badSnapshot fault = "snapshot"  // the last snapshot cannot be restored, or the restored store writes a different snapshot
	badRestart  fault = "restart"   // a store that restarted from a snapshot gives a different answer, or writes a different last snapshot
)

func allFaults() []fault {
	return []fault{ended, wrongClient, wrongPort, denied, withheld, unwarned, unsettled, stale, staleAway, silence, alarm, badSnapshot, badRestart}
}

// hearing is one check of one store's answer against the truth. It collects the faults that the check finds.
type hearing struct {
	answer
	subject   *subject
	truth     *truth
	now       binding.Time
	isCurrent bool // all agents that are needed have recently proved that the cluster has their servers' data
	found     []fault
}

func (h *hearing) charge(f fault, isGuilty bool) {
	if isGuilty {
		h.found = append(h.found, f)
	}
}

// canProve reports whether the cluster can answer "no lease" for any DHCPv4 address at all.
func (h *hearing) canProve() bool { return h.isCurrent && !h.doubtsAll }

// keepsQuiet reports whether the cluster would stay silent about the address instead of answering "no lease". Only DHCPv4 can be silent.
func (h *hearing) keepsQuiet() bool {
	isInDoubt := h.isSilent || !h.canProve()
	return h.subject.family == ipv4 && isInDoubt
}

// findHarm finds the faults that cut a customer off. These faults are counted even if the very next report corrects the answer.
func (h *hearing) findHarm() {
	known := h.truth.known(h.now)
	if len(known) == 0 {
		return
	}
	named := h.truth.user(h.client, h.now)
	h.charge(ended, h.client == 0 && !h.keepsQuiet())
	h.charge(wrongClient, h.client != 0 && named == nil)
	h.charge(wrongPort, slices.Contains(known, h.client) && named.isPortKnown && h.port != named.port)
	if h.subject.family == ipv4 && len(known) > 1 && h.canProve() {
		h.charge(denied, slices.ContainsFunc(known, func(client int) bool { return client != h.client && h.subject.denies(client) }))
	}
}

// findLasting finds the faults that are counted only if they remain after the reports have had time to arrive. The parameter "warns" says whether the store
// shows a conflict for the address.
func (h *hearing) findLasting(warns bool) {
	known := h.truth.known(h.now)
	h.charge(withheld, len(known) > 0 && h.client == 0 && h.keepsQuiet())
	h.charge(unwarned, len(known) > 1 && !warns)
	h.charge(alarm, warns && !h.truth.hadTwo && h.truth.isSettled(h.now))
	if h.truth.isFreed(h.now) {
		h.charge(stale, h.client != 0 && h.isCurrent)
		h.charge(staleAway, h.client != 0 && !h.isCurrent)
		h.charge(silence, h.client == 0 && h.isSilent && h.canProve())
	}
}

func (h *hearing) findUnsettled() {
	known := h.truth.known(h.now)
	if len(known) == 1 && h.truth.leaseCount(h.now) == 1 {
		h.charge(unsettled, h.client != known[0] || h.port != h.truth.users[known[0]].port)
	}
}
