package histories

import "github.com/leasehold/leasehold/fsm/binding"

// lines carries the calls of the agents to the cluster. Those of one agent stay in order.
type lines struct {
	waiting [2][]*call
	arrived []event
}

// deliver returns the events of a log as the cluster gets them.
func deliver(log []event) []event {
	var l lines
	for _, e := range log {
		l.carry(e, false)
	}
	return l.arrived
}

// deliverLate is like deliver, but holds the reports of both agents back, from a third of the log until shortly before its end. Then next
// says again and again whose report arrives.
func deliverLate(log []event, next func() int) []event {
	var l lines
	due := log[len(log)-1].now - 8*second
	for i, e := range log {
		for e.now >= due && len(l.waiting[0]) > 0 && len(l.waiting[1]) > 0 {
			l.passOldest(next(), e.now)
		}
		l.carry(e, i > len(log)/3 && e.now < due)
	}
	return l.arrived
}

func (l *lines) carry(e event, isLate bool) {
	c := e.call
	if c == nil || !c.isOfAgent() {
		l.arrived = append(l.arrived, e)
		return
	}
	mustWait := c.isHeld || isLate
	if mustWait && c.verb == recordLook { // a look is not kept: the next one says more
		return
	}
	l.waiting[c.server] = append(l.waiting[c.server], c)
	for !mustWait && len(l.waiting[c.server]) > 0 {
		l.passOldest(c.server, e.now)
	}
}

func (l *lines) passOldest(server int, now binding.Time) {
	l.arrived = append(l.arrived, event{now: now, call: l.waiting[server][0]})
	l.waiting[server] = l.waiting[server][1:]
}
