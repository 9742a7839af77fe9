package control

import "context"

// Monitor finds out whether something has happened to Kea since its last check that needs a resync. It is used by one goroutine. The Control
// counts reloads and changes of the HA state, so a Monitor also learns of those that only another caller has seen.
type Monitor struct {
	control *Control
	seen    bool
	Away    bool // Kea could not be asked at some time since this was last set to false
	Last    Health
}

// Synced is the news that only Kea's HA state has changed.
const Synced = "Kea may have got leases from its HA partner"

// NewMonitor watches the Kea of a Control.
func NewMonitor(control *Control) *Monitor { return &Monitor{control: control} }

// Check asks Kea how it is. news is why a resync is due, for people; empty: nothing happened, or it is the first check.
func (v *Monitor) Check(ctx context.Context) (news string, err error) {
	h, err := v.control.Health(ctx)
	if err != nil {
		v.Away = true
		return "", err
	}
	switch {
	case !v.seen:
	case h.restarted(v.Last):
		news = "Kea was restarted"
	case h.loaded(v.Last):
		news = "Kea reloaded its configuration"
	case h.Process && len(h.Pairs) < len(v.Last.Pairs): // a reload has stopped the HA hook, and failed before it started it again
		news = "Kea no longer reports its HA state"
	case h.syncs != v.Last.syncs: // Kea pushes none of these
		news = Synced
	}
	v.seen, v.Last = true, h
	return news, nil
}

// Paired tells whether an HA partner may wait for this Kea, as of the last check.
func (v *Monitor) Paired() bool { return v.Last.Paired() }
