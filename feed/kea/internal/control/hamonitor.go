package control

import (
	"cmp"
	"context"
	"fmt"
)

// HAMonitor watches one Kea by its health: whether it may lack leases that its HA partner has, and whether something happened since it
// was last looked at that only a full statement mends. It is used by one goroutine.
type HAMonitor struct {
	control *Control
	seen    bool
	Away    bool // Kea could not be asked at some time since this was last set to false
	Last    Health
	Lacking string // why Kea may lack leases, as of the last look; empty: it has all
	Behind  bool   // whether what Kea has is older than what its partner has, as of the last look: it answers no client
	// unsynced: of each pair, whether this server was last seen on its way to a synchronisation that it has not finished.
	unsynced map[int]bool
}

// NewHAMonitor watches the Kea of a Control.
func NewHAMonitor(control *Control) *HAMonitor {
	return &HAMonitor{control: control, unsynced: map[int]bool{}}
}

// Check asks Kea how it is. news is why a full statement is due, for people; empty: nothing happened, or it is the first look.
func (v *HAMonitor) Check(ctx context.Context) (news string, err error) {
	h, err := v.control.Health(ctx)
	if err != nil {
		v.Away = true
		return "", err
	}
	restarted := h.restarted(v.Last)
	if restarted {
		for i := range h.Pairs { // it has begun in state waiting, whether that was seen or not
			v.unsynced[i] = true
		}
	}
	before, behind := v.Lacking, v.Behind
	v.Lacking, v.Behind = v.MissingLeases(h), h.Behind()
	switch {
	case !v.seen:
	case restarted:
		news = "Kea was restarted"
	case h.loaded(v.Last):
		news = "Kea reloaded its configuration"
	case h.Process && len(h.Pairs) < len(v.Last.Pairs): // a reload has stopped the HA hook, and failed before it started it again
		news = "Kea no longer reports its HA state"
	case before != "" && v.Lacking == "":
		news = "Kea has all leases again"
	case behind && !v.Behind:
		news = "Kea answers clients again"
	}
	v.seen, v.Last = true, h
	return news, nil
}

// MissingLeases tells why this Kea may lack leases that its partner has given. The states are those of Kea's HA hook:
//
//	hot-standby, load-balancing  has all: each sends the other what it gives, before the client has it. Not while the partner does not
//	                             answer: it may be cut off and serve its clients.
//	passive-backup               has all: it alone answers clients.
//	partner-down                 has all that it ever had, and its partner's until it lost sight of it. Not when it came here from waiting
//	                             or syncing: then it was away, and never got what its partner gave meanwhile. If only the line between
//	                             the two is cut, both are in this state and serve; what the other gives, its own agent was the last to
//	                             state, and so this one's statement does not end it.
//	partner-in-maintenance       has all: it alone answers clients, and had its partner's leases before.
//	in-maintenance               may lack: its partner answers all clients, and goes on doing so when its updates are lost.
//	waiting                      may lack: it has just begun, and its partner served meanwhile.
//	syncing                      may lack: it is fetching what its partner has.
//	ready                        may lack: it has fetched that, but the partner sends updates only when it has noticed.
//	communication-recovery       may lack: both serve, and keep for each other what they could not send.
//	terminated                   may lack: both serve and send each other nothing, until people restart them.
//	backup                       may lack: it never fetches, and nobody waits for its answers.
//	unavailable, anything else   may lack: nobody knows.
//
// Of several relationships, as a hub has them, one is enough.
func (v *HAMonitor) MissingLeases(h Health) (lacking string) {
	for i, p := range h.Pairs {
		why := ""
		switch p.State {
		case "hot-standby", "load-balancing":
			v.unsynced[i] = false
			if p.Interrupted {
				why = fmt.Sprintf("its HA partner does not answer (its own HA state: %s)", p.State)
			}
		case "passive-backup", "partner-in-maintenance":
			v.unsynced[i] = false
		case "partner-down":
			if v.unsynced[i] {
				why = "it started in HA state partner-down without its partner's leases"
			}
		case "":
			why = "it does not report its HA state"
		case "waiting", "syncing", "ready":
			v.unsynced[i] = p.State != "ready"
			why = "HA state " + p.State
		default:
			why = "HA state " + p.State
		}
		lacking = cmp.Or(lacking, why)
	}
	return lacking
}

// Paired tells whether an HA partner may wait for this Kea, as of the last look.
func (v *HAMonitor) Paired() bool { return v.Last.Paired() }
