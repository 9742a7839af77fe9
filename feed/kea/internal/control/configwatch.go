package control

import (
	"context"
	"encoding/json"
	"sync"
	"time"
)

// Kea answers no client while it serializes its configuration or hashes it. The pause before the next request is the last request's duration times:
const (
	hashRest    = 100 // for a routine check
	unknownRest = 10  // after a lease has shown an unknown subnet
)

// configWatch notices that Kea's configuration has changed without a reload. Commands such as subnet6-add cause such changes, and so do edits in a
// configuration database.
type configWatch struct {
	mu      sync.Mutex
	hash    string    // the hash of the configuration that was read last; empty if Kea reports no hash (before 2.4)
	unknown bool      // a lease has named a subnet that this configuration lacks
	asked   time.Time // when Kea last serialized its configuration
	took    time.Duration
	changes uint64 // the number of changes noticed so far
}

// UnknownSubnet notes that one of Kea's leases is in a subnet that its configuration did not have when it was read.
func (c *Control) UnknownSubnet() {
	c.watch.mu.Lock()
	defer c.watch.mu.Unlock()
	c.watch.unknown = true
}

// ConfigChanged reports, once for each change, that Kea's configuration is to be read again. It may ask Kea.
func (c *Control) ConfigChanged(ctx context.Context) bool {
	w := &c.watch
	w.mu.Lock()
	hash, rested := w.hash, time.Since(w.asked)
	changed, due := w.unknown && rested >= unknownRest*w.took, hash != "" && rested >= hashRest*w.took
	w.mu.Unlock()
	if !changed && due {
		r, err := c.Ask(ctx, "config-hash-get", nil)
		if err != nil {
			return false // status-get reports a Kea that is away
		}
		changed = w.note(r) != hash
	}
	if changed {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.unknown, w.changes = false, w.changes+1
	}
	return changed
}

// note stores the hash and the timing of Kea's answer to config-get or config-hash-get. It returns the hash.
func (w *configWatch) note(r reply) string {
	var content struct {
		Hash string `json:"hash"`
	}
	_ = json.Unmarshal(r.Arguments, &content) // without a hash, Kea is not asked for one
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hash, w.asked, w.took = content.Hash, r.received, r.received.Sub(r.asked)
	return w.hash
}

func (w *configWatch) count() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changes
}
