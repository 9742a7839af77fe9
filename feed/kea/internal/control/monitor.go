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

// Check asks Kea for its status, and passes it to Compare.
func (v *Monitor) Check(ctx context.Context) (change string, err error) {
	h, err := v.control.Health(ctx)
	if err != nil {
		v.Away = true
		return "", err
	}
	return v.Compare(h), nil
}

// Compare takes a new status of Kea, and returns why a resync is due, for the log; empty: nothing has changed, or it is the first status.
func (v *Monitor) Compare(h Health) (change string) {
	switch {
	case !v.seen:
	case h.restarted(v.Last):
		change = "Kea was restarted"
	case h.loaded(v.Last):
		change = "Kea reloaded its configuration"
	case h.Process && len(h.Pairs) < len(v.Last.Pairs): // a reload has stopped the HA hook, and failed before it started it again
		change = "Kea no longer reports its HA state"
	case h.syncs != v.Last.syncs: // Kea pushes none of these
		change = Synced
	}
	v.seen, v.Last = true, h
	return change
}

// Paired tells whether an HA partner may wait for this Kea, as of the last check.
func (v *Monitor) Paired() bool { return v.Last.Paired() }
