package histories

import "github.com/leasehold/leasehold/fsm/binding"

// maxSkew is by how many seconds the clocks of partners may differ. Beyond that they refuse to work together.
const maxSkew = 60

func (w *world) partner(s *server) *server { return w.servers[1-s.number] }

// update stores at a server what its partner has sent.
func (w *world) update(s *server, l lease) {
	switch {
	case w.software == dhcpd && l.ended == 0 && !l.isCopy: // the copy lacks option 82, and is dated a second early
		l.isCopy, l.port = true, 0
		l.stamp--
		l.valid++
	case l.how == binding.Deleted: // Kea 2 deletes whichever lease it has
		if !w.isLeased(s) {
			return
		}
		ended := l.ended
		l = s.has
		l.ended, l.how = ended, binding.Deleted
	}
	w.write(s, l)
}

// connect lets partners meet or part, after anything that may have changed whether they can work together.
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

// meet lets partners catch up with each other.
func (w *world) meet() {
	wasBrief := w.servers[0].wasAlone && w.servers[1].wasAlone && w.oneIn(4) // neither Kea has given its partner up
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
		if w.software != dhcpd && w.oneIn(2) { // an agent that uses Kea's commands then lists all leases
			w.resync(s)
		}
	}
}

// catchUpDHCPD takes what the partner has not sent yet. If both have changed the lease, the later change wins.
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

// catchUpKea fetches the partner's lease if that is newer. Kea learns nothing of a deletion.
func (w *world) catchUpKea(s *server) {
	from := w.partner(s)
	if s.wasAlone && !from.wasAlone { // only the server that was down fetches
		return
	}
	isListed := from.has.client != 0 && from.has.how != binding.Deleted
	isNews := from.has.stamp > s.has.stamp || s.has.how == binding.Deleted
	if isListed && isNews {
		w.write(s, from.has)
	}
}
