package dnsmasq

import (
	"context"
	"net/netip"
	"slices"
	"time"
)

// scriptTimeout is how long a new lease waits for the event of dnsmasq's script, which has the client's line.
const scriptTimeout = 500 * time.Millisecond

// unsentLease is a new lease that is only known from the file, and waits for its event. Sent at once, it would begin without a line, and then seem
// to move.
type unsentLease struct {
	lease
	until time.Time
}

// awaitsEvent reports whether the script is about to add the line to n, a new lease of the file. DHCPv6 leases never wait, because queries for
// them ask for no look.
func (k *leaseTable) awaitsEvent(n *lease) bool {
	g, ok := k.pending[n.address]
	return k.scriptWorks && n.address.Is4() && !n.infoFromFile && !(ok && g.event.lease.sameClient(n))
}

// unsentFor returns the waiting lease that the event e is about, or nil.
func (f *follower) unsentFor(e *event) *lease {
	for i := range f.unsent {
		if l := &f.unsent[i].lease; l.address == e.lease.address && l.sameClient(&e.lease) && l.expires == e.lease.expires {
			return l
		}
	}
	return nil
}

// stopWaiting forgets the waiting lease of the address a.
func (f *follower) stopWaiting(a netip.Addr) {
	f.unsent = slices.DeleteFunc(f.unsent, func(u unsentLease) bool { return u.address == a })
}

// sendUnsent sends the leases that cannot wait any longer: all of them if a look is requested, because its proof covers the whole file. A lease that
// has left the file is sent too, so that the cluster has it before its end, or before the next client's lease.
func (f *follower) sendUnsent(ctx context.Context) error {
	var d differences
	now := time.Now()
	for i := range f.unsent {
		u := &f.unsent[i]
		if h := f.source.known.leases[u.address]; len(f.looks) > 0 || !now.Before(u.until) || !h.sameClient(&u.lease) {
			d.changed = append(d.changed, u.lease)
		}
	}
	return f.sendChanges(ctx, &d, now.UnixMilli())
}
