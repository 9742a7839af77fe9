package histories

import (
	"maps"

	"github.com/leasehold/leasehold/fsm/binding"
)

// The margins of the judge.
const (
	nearExpiry = 3 * second // servers round, so a lease may end this much early
	settling   = 6 * second // how long after a client's act an answer may be outdated without being stale
)

// truth follows what the clients have done, and how much of that the store was told.
type truth struct {
	kind
	users      map[int]*user
	changedAt  binding.Time
	freedUntil binding.Time // until when a released lease would have lasted
	hadTwo     bool         // two clients have had the address at once
}

// user is a client that has a lease.
type user struct {
	transactions []transaction
	until        binding.Time
	knownUntil   binding.Time // the expiry of its transactions that the store was told
	port         int
	stay         int  // counts its moves: a report from an earlier stay at the same port does not tell where it is now
	isPortKnown  bool // the store was told the port during this stay
	hasLeft      bool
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
	// A partner that has missed a move repeats the former port in a unicast renewal. No store can tell that from a move back.
	misleads := t.hasPartners() && a.storedPort != 0 && a.storedPort != a.port
	if u.port != a.port || misleads {
		u.port, u.isPortKnown = a.port, false
		u.stay++
	}
	u.until = a.until
	u.transactions = append(u.transactions, transaction{*a, u.stay})
	t.hadTwo = t.hadTwo || len(t.users) > 1
}

// noteReport notes that the store was told of a lease.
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

// user returns the client if it uses the address, else nil.
func (t *truth) user(client int, now binding.Time) *user {
	if u := t.users[client]; u != nil && u.until > now && !u.hasLeft {
		return u
	}
	return nil
}

// known returns the clients that use the address by a lease of which the store was told. Only for them can the store be blamed.
func (t *truth) known(now binding.Time) []int {
	var clients []int
	for client := 1; client <= clientCount; client++ {
		if u := t.user(client, now); u != nil && min(u.until, u.knownUntil) > now+nearExpiry {
			clients = append(clients, client)
		}
	}
	return clients
}

// leaseCount returns how many clients have a lease, whether they still use it or not.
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
