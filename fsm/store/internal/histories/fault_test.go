package histories

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// fault is a way in which a store can be wrong. See truth.known for the known clients.
type fault string

const (
	ended       fault = "ended"     // a known client's address has no lease (DHCPv6), or is called free (DHCPv4)
	wrongClient fault = "client"    // the answer names a client that does not use the address, and a known one does
	wrongPort   fault = "port"      // it has another port or none, although the right one was reported
	denied      fault = "denied"    // DHCPv4: the second known client of the address gets "no lease"
	withheld    fault = "withheld"  // DHCPv4: silence about a known client's address
	unwarned    fault = "unwarned"  // there are two known clients, and no conflict is shown
	unsettled   fault = "unsettled" // the lease is wrong after all is mended and its client has renewed
	stale       fault = "stale"     // a released lease is answered, and all agents are current
	staleAway   fault = "staleaway" // the same, while an agent is away
	silence     fault = "silence"   // DHCPv4: silence about a released address, and all agents are current
	alarm       fault = "alarm"     // a conflict is shown, and the address has never had two clients at once
	badSnapshot fault = "snapshot"  // the last snapshot cannot be restored, or the restored store writes another
	badRestart  fault = "restart"   // a restart from a snapshot has changed an answer, or the last snapshot
)

func allFaults() []fault {
	return []fault{ended, wrongClient, wrongPort, denied, withheld, unwarned, unsettled, stale, staleAway, silence, alarm, badSnapshot, badRestart}
}

// hearing is one look at the answer of one store.
type hearing struct {
	answer
	subject   *subject
	truth     *truth
	now       binding.Time
	isCurrent bool // see presence.isCurrent
	found     []fault
}

func (h *hearing) charge(f fault, isGuilty bool) {
	if isGuilty {
		h.found = append(h.found, f)
	}
}

// canProve reports whether the cluster gives negative answers at all.
func (h *hearing) canProve() bool { return h.isCurrent && !h.doubtsAll }

// keepsQuiet reports whether routers get no answer if there is no lease.
func (h *hearing) keepsQuiet() bool {
	isInDoubt := h.isSilent || !h.canProve()
	return h.subject.family == ipv4 && isInDoubt
}

// findHarm finds the faults that cut a customer off. They count even if they last only until the next report.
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

// findLasting finds the faults that count only after the reports have had time to arrive.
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
