package histories

import "github.com/leasehold/leasehold/fsm/binding"

// This file has the steps that clients take in a history. A step that returns a bool reports whether the step was possible.

const (
	clientCount = 3
	portCount   = 3
)

// pickClient returns a random client that uses the address if isUser is true, or one that does not use it if isUser is false. If there is no such client,
// it returns any client.
func (w *world) pickClient(isUser bool) int {
	client := 1 + w.random.IntN(clientCount)
	for _, i := range w.random.Perm(clientCount) {
		if w.uses(1+i) == isUser {
			client = 1 + i
		}
	}
	return client
}

func (w *world) uses(client int) bool {
	_, ok := w.users[client]
	return ok
}

func (w *world) refuses(s *server, client int) bool { return w.isLeased(s) && s.has.client != client }

// isServing reports whether the client uses the address, and the server s is up and has that client's lease.
func (w *world) isServing(s *server, client int) bool {
	return s.isUp && w.uses(client) && w.isLeased(s) && s.has.client == client
}

func (w *world) tell(a act) {
	if a.does == leases {
		w.users[a.client] = a
	} else {
		delete(w.users, a.client)
	}
	w.record(event{act: &a})
}

// give lets the server s store the lease l, and logs that the client got it. The parameter "port" is where the client really is, which may differ from the
// port in l.
func (w *world) give(s *server, l lease, port int) {
	until := w.now + binding.Time(l.valid)*second
	w.tell(act{client: l.client, does: leases, port: port, storedPort: l.port, stamp: l.stamp, until: until})
	w.commit(s, l)
}

// grant lets the server s give a lease to the client, whose request came through the given relay port.
func (w *world) grant(s *server, client, port int) {
	l := lease{client: client, port: port, stamp: w.clock(s), valid: w.valid}
	if w.software == dhcpd && s.has.client != client {
		l.valid /= 2 // with failover, dhcpd gives a new client a short first lease
	}
	w.give(s, l, port)
}

func (w *world) request(s *server, client int) bool {
	isTaken := len(w.users) > 0 && !w.mayGrantTwice
	if !s.isUp || isTaken || w.uses(client) || w.refuses(s, client) {
		return false
	}
	w.grant(s, client, 1+w.random.IntN(portCount))
	return true
}

func (w *world) renew(s *server, client int, moves bool) bool {
	if !s.isUp || !w.uses(client) {
		return false
	}
	if w.refuses(s, client) {
		if w.mayGrantTwice {
			w.tell(act{client: client, does: leaves})
		}
		return w.mayGrantTwice
	}
	port := w.users[client].port
	if moves {
		port = 1 + (port+w.random.IntN(portCount-1))%portCount
	}
	w.grant(s, client, port)
	return true
}

// renewByUnicast is a DHCPv4 renewal that passes no relay. Kea repeats the stored option 82, even an outdated one. dhcpd writes none.
func (w *world) renewByUnicast(s *server, client int) bool {
	if w.family != ipv4 || !w.isServing(s, client) {
		return false
	}
	l := lease{client: client, stamp: w.clock(s), valid: w.valid}
	if w.software != dhcpd {
		l.port = s.has.port
	}
	w.give(s, l, w.users[client].port)
	return true
}

// giveBack lets the client end its lease l at the server s, by a release or a decline. The parameter "how" is the state that the server stores.
func (w *world) giveBack(s *server, l lease, how binding.State) {
	l.ended, l.how = w.clock(s), how
	w.tell(act{client: l.client, does: releases})
	w.commit(s, l)
}

func (w *world) release(s *server, client int) bool {
	if !w.isServing(s, client) {
		return false
	}
	how := binding.Released
	if w.software == kea2 {
		how = binding.Deleted
	}
	w.giveBack(s, s.has, how)
	return true
}

// decline lets the client decline the address at the server s. Real servers then block the address for a while. The model does not, so the next step may
// grant the address again.
func (w *world) decline(s *server, client int) bool {
	if !w.isServing(s, client) {
		return false
	}
	l := s.has
	if w.software != dhcpd { // Kea treats a decline as a new transaction, and erases the client from the lease
		l.stamp, l.isNameless = w.clock(s), true
	}
	w.giveBack(s, l, binding.Declined)
	return true
}
