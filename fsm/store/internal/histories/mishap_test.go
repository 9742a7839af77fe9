package histories

import "github.com/leasehold/leasehold/fsm/binding"

// This file has the steps that happen to servers and agents in a history. A step that returns a bool reports whether the step was possible.

func (w *world) toggleAgent(s *server) bool {
	switch {
	case s.isCut:
		return false
	case s.runs:
		s.runs = false
	default:
		w.startAgent(s)
	}
	return true
}

// toggleLine cuts or restores the connection from the agent of s to the cluster. The step is possible only while the agent runs.
func (w *world) toggleLine(s *server) bool {
	if s.runs {
		s.isCut = !s.isCut
	}
	return s.runs
}

func (w *world) toggleServer(s *server) {
	if s.isUp {
		w.stop(s)
	} else {
		w.start(s)
	}
}

func (w *world) stop(s *server) {
	s.isUp = false
	w.connect()
}

func (w *world) start(s *server) {
	s.isUp, s.wasAlone = true, false
	if w.layout != database { // an agent that reads a database needs no resync, because a restart of the server does not affect it
		s.memory = w.nextNumber()
		w.resync(s)
	}
}

// toggleClock gives the clock of s a random offset if the clock is right. Otherwise it corrects the clock.
func (w *world) toggleClock(s *server) {
	if s.offset == 0 {
		s.offset = pick(w.random, []int64{-600, -40, -20, 20, 40, 600})
	} else {
		s.offset = 0
	}
	if s.isUp && w.layout != database { // the agent notices that the clock has jumped, and makes a resync
		s.memory = w.nextNumber()
		w.resync(s)
	}
}

// wipe lets an operator delete the lease at the server s only. The partner of s keeps the lease, and the client goes on using the address.
func (w *world) wipe(s *server) bool {
	isKeaPair := w.hasPartners() && w.software != dhcpd
	if !isKeaPair || !s.isUp || !w.isLeased(s) || w.partner(s).has != s.has {
		return false
	}
	l := s.has
	l.ended, l.how = w.clock(s), binding.Deleted
	w.write(s, l)
	return true
}

func (w *world) backUp() {
	for _, s := range w.servers {
		s.backup = s.has
	}
}

// restore restarts the servers with the data of their backups. If isEmpty is true, they restart without any data.
func (w *world) restore(servers []*server, isEmpty bool) {
	if w.layout == database {
		w.restoreDatabase(isEmpty)
		return
	}
	for _, s := range servers {
		w.stop(s)
		s.goBack(isEmpty)
		s.isAhead = w.oneIn(3) // the backup may contain a change that was never sent to the partner
	}
	for _, s := range servers {
		w.start(s)
	}
}

func (w *world) restoreDatabase(isEmpty bool) {
	w.servers[0].goBack(isEmpty)
	memory := w.nextNumber()
	for _, s := range w.servers {
		s.memory = memory
		w.resync(s)
	}
}

func (d *disk) goBack(isEmpty bool) {
	d.has, d.earlier, d.isEmpty = d.backup, lease{}, isEmpty
	if isEmpty {
		d.has = lease{}
	}
}
