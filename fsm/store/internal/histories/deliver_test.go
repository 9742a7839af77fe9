package histories

import "github.com/leasehold/leasehold/fsm/binding"

// lines models the connections from the two agents to the cluster. A connection may delay the calls of its agent, but keeps their order.
type lines struct {
	waiting [2][]*call
	arrived []event
}

// deliver returns the events of a log in the order in which the cluster gets them. The calls of an agent that is cut off arrive late.
func deliver(log []event) []event {
	var l lines
	for _, e := range log {
		l.carry(e, false)
	}
	return l.arrived
}

// deliverLate is like deliver, but also delays the reports of both agents, from a third of the log until shortly before its end. The delayed reports then
// arrive one by one. The function "next" chooses their order: each call returns the server whose report arrives next.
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
		l.arrive(e)
		return
	}
	mustWait := c.isHeld || isLate
	if mustWait && c.verb == recordLook { // a look is dropped instead of queued, because the next look replaces it
		return
	}
	l.waiting[c.server] = append(l.waiting[c.server], c)
	for !mustWait && len(l.waiting[c.server]) > 0 {
		l.passOldest(c.server, e.now)
	}
}

func (l *lines) passOldest(server int, now binding.Time) {
	l.arrive(event{now: now, call: l.waiting[server][0]})
	l.waiting[server] = l.waiting[server][1:]
}

// arrive delivers one event. A resync begins a millisecond after the event before it: a real agent cannot end one session and begin another in no time.
func (l *lines) arrive(e event) {
	if len(l.arrived) > 0 {
		earliest := l.arrived[len(l.arrived)-1].now
		if e.call != nil && e.call.verb == beginResync {
			earliest++
		}
		e.now = max(e.now, earliest)
	}
	l.arrived = append(l.arrived, e)
}
