package histories

import "github.com/leasehold/leasehold/fsm/binding"

// maxSkew is the largest difference between the clocks of two partners, in seconds. With a larger difference, they refuse to work together.
const maxSkew = 60

func (w *world) partner(s *server) *server { return w.servers[1-s.number] }

// update lets the server s store l, which is a lease or an end that its partner has sent.
func (w *world) update(s *server, l lease) {
	switch {
	case w.software == dhcpd && l.ended == 0 && !l.isCopy: // dhcpd's copy of a partner's lease has no option 82, and is dated a second earlier
		l.isCopy, l.port = true, 0
		l.stamp--
		l.valid++
	case l.how == binding.Deleted: // Kea 2 deletes the lease that it has for the address, even that of another client
		if !w.isLeased(s) {
			return
		}
		ended := l.ended
		l = s.has
		l.ended, l.how = ended, binding.Deleted
	}
	w.write(s, l)
}

// connect works out whether the partners can work together, and handles a loss or a return of their contact. Call it after any step that may affect the
// contact.
func (w *world) connect() {
	if !w.hasPartners() {
		return
	}
	a, b := w.servers[0], w.servers[1]
	skew := max(a.offset-b.offset, b.offset-a.offset)
	wereTogether := w.areTogether
	w.areTogether = a.isUp && b.isUp && !w.isSplit && skew <= maxSkew
	switch {
	case wereTogether && !w.areTogether:
		a.partedAt, b.partedAt = w.now, w.now
	case w.areTogether && !wereTogether:
		w.meet()
	}
}

// meet lets two partners that have regained contact exchange the changes that they have missed.
func (w *world) meet() {
	// Sometimes the split was so brief that neither Kea has declared its partner down. Then neither Kea fetches the other's leases.
	wasBrief := w.servers[0].wasAlone && w.servers[1].wasAlone && w.oneIn(4)
	for _, s := range w.servers {
		if w.software == dhcpd {
			w.catchUpDHCPD(s)
		} else if !wasBrief {
			w.catchUpKea(s)
		}
		if s.isEmpty && !w.partner(s).isEmpty {
			s.isEmpty = false
			w.reportBystander(s)
		}
	}
	for _, s := range w.servers {
		s.wasAlone, s.isAhead = false, false
		if w.software != dhcpd && w.oneIn(2) { // an agent that uses Kea's commands makes a resync when the partners regain contact
			w.resync(s)
		}
	}
}

// catchUpDHCPD lets s, a dhcpd server, receive the change that its partner has not sent yet. If both have changed the lease, the later change wins.
func (w *world) catchUpDHCPD(s *server) {
	from := w.partner(s)
	isLater := max(from.has.stamp, from.has.ended) > max(s.has.stamp, s.has.ended)
	wouldYield := !s.isAhead || isLater
	isSent := from.isAhead && wouldYield
	isWanted := s.isEmpty || isSent
	if isWanted && from.has.client != 0 {
		w.update(s, from.has)
		s.isAhead = false
	}
}

// catchUpKea lets s, a Kea server, fetch its partner's lease, if that lease is newer or s has deleted its own. A deletion at the partner is not fetched.
func (w *world) catchUpKea(s *server) {
	from := w.partner(s)
	if s.wasAlone && !from.wasAlone { // s kept running while its partner was down, so only the partner fetches
		return
	}
	isListed := from.has.client != 0 && from.has.how != binding.Deleted
	isNews := from.has.stamp > s.has.stamp || s.has.how == binding.Deleted
	if isListed && isNews {
		w.write(s, from.has)
	}
}
