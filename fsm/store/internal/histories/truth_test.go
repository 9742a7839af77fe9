package histories

import (
	"maps"

	"github.com/leasehold/leasehold/fsm/binding"
)

// These are the tolerances with which the judge compares an answer with the truth.
const (
	nearExpiry = 3 * second // a lease may end this much too early without a fault, because servers round their times
	settling   = 6 * second // for this long after a client's act, an outdated answer or warning is no fault
)

// truth tracks what the clients have really done, and how much of that has been reported to the store.
type truth struct {
	kind
	users      map[int]*user
	changedAt  binding.Time
	freedUntil binding.Time // the latest time at which one of the released leases would have expired
	hadTwo     bool         // at some time, two clients have had the address at once
}

// user is a client that has a lease.
type user struct {
	transactions []transaction
	until        binding.Time
	knownUntil   binding.Time // the latest expiry of those transactions that have been reported to the store
	port         int
	// stay numbers the client's stays at a port: each move begins a new stay. A report from an earlier stay does not show where the client is, even if it
	// names the same port.
	stay        int
	isPortKnown bool // a transaction of the current stay has been reported to the store, with the port
	hasLeft     bool
}

type transaction struct {
	act
	stay int
}

func (t *truth) noteAct(a *act, now binding.Time) {
	t.changedAt = now
	maps.DeleteFunc(t.users, func(_ int, u *user) bool { return u.until <= now })
	u := t.users[a.client]
	switch {
	case a.does == leases:
		t.noteLease(a)
	case u == nil:
	case a.does == releases:
		t.freedUntil = max(t.freedUntil, u.until)
		delete(t.users, a.client)
	case a.does == leaves:
		u.hasLeft = true
	}
}

func (t *truth) noteLease(a *act) {
	u := t.users[a.client]
	if u == nil || u.hasLeft {
		u = &user{}
		t.users[a.client] = u
	}
	// A server that has missed the client's move stores the former port again at a unicast renewal. No store can distinguish that from a real move back. So
	// the judge does not require the right port until that port is reported again.
	misleads := t.hasPartners() && a.storedPort != 0 && a.storedPort != a.port
	if u.port != a.port || misleads {
		u.port, u.isPortKnown = a.port, false
		u.stay++
	}
	u.until = a.until
	u.transactions = append(u.transactions, transaction{*a, u.stay})
	t.hadTwo = t.hadTwo || len(t.users) > 1
}

// noteReport records that the lease l has been reported to the store.
func (t *truth) noteReport(l lease) {
	u := t.users[l.client]
	if u == nil || l.ended != 0 {
		return
	}
	for _, x := range u.transactions {
		if !x.isReportedBy(l) {
			continue
		}
		u.knownUntil = max(u.knownUntil, x.until)
		if l.port == u.port && x.stay == u.stay {
			u.isPortKnown = true
		}
	}
}

func (x transaction) isReportedBy(l lease) bool {
	if l.isCopy {
		return x.stamp == l.stamp+1
	}
	return x.stamp == l.stamp && x.storedPort == l.port
}

// user returns the record of the client if the client uses the address at the time now. Otherwise it returns nil.
func (t *truth) user(client int, now binding.Time) *user {
	if u := t.users[client]; u != nil && u.until > now && !u.hasLeft {
		return u
	}
	return nil
}

// known returns the clients that use the address, and whose lease has been reported to the store. A wrong answer is a fault of the store only if it
// affects such a client.
func (t *truth) known(now binding.Time) []int {
	var clients []int
	for client := 1; client <= clientCount; client++ {
		if u := t.user(client, now); u != nil && min(u.until, u.knownUntil) > now+nearExpiry {
			clients = append(clients, client)
		}
	}
	return clients
}

// leaseCount returns how many clients have a lease that has not expired. That includes clients that have left without a release.
func (t *truth) leaseCount(now binding.Time) int {
	n := 0
	for _, u := range t.users {
		if u.until > now {
			n++
		}
	}
	return n
}

func (t *truth) isSettled(now binding.Time) bool { return now > t.changedAt+settling }

// isFreed reports whether the address is free only because of a release, and the store has had time to learn that.
func (t *truth) isFreed(now binding.Time) bool {
	return t.leaseCount(now) == 0 && t.freedUntil > now && t.isSettled(now)
}
