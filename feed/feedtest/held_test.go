//go:build linux

package feedtest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"
)

// ledger has what clients hold, by what servers answered them, and compares it with what the cluster tells all the while.
type ledger struct {
	t *testing.T

	mu     sync.Mutex
	leases map[netip.Prefix]*held
	wrong  int
	late   time.Duration // the longest time for which the cluster did not have a new lease
	stayed time.Duration // the longest time for which it had one that was given back
	looks  int
}

// held is an address or a delegated prefix of a client.
type held struct {
	duid     string
	iaid     uint32
	since    time.Time // when the client was told that it has it
	seen     bool      // the cluster had it then
	leaving  bool      // the client has begun to give it back
	rebound  bool      // its Release had no answer, so it has asked for the lease once more
	released time.Time // when it was told that this is done
	gone     bool      // the cluster did not have it then
}

func (l *ledger) each(c *Client, do func(p netip.Prefix)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do(netip.PrefixFrom(c.Address, 128))
	do(c.Delegated)
}

// has notes what the client has been given.
func (l *ledger) has(c *Client) {
	l.each(c, func(p netip.Prefix) {
		if old := l.leases[p]; old != nil && old.released.IsZero() && old.duid != c.DUID() {
			l.report("%v was given to two clients, %s and %s", p, old.duid, c.DUID())
		}
		l.leases[p] = &held{duid: c.DUID(), iaid: c.IAID(), since: c.Replied}
	})
}

// leaves notes that the client is about to give back what it has.
func (l *ledger) leaves(c *Client) {
	l.each(c, func(p netip.Prefix) { l.leases[p].leaving = true })
}

// left notes that it has done so.
func (l *ledger) left(c *Client) {
	l.each(c, func(p netip.Prefix) { l.leases[p].released = c.Replied })
}

// forget gives up what was given back, and tells what that was.
func (l *ledger) forget() map[netip.Prefix]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	gone := map[netip.Prefix]bool{}
	for p, h := range l.leases {
		if h.leaving {
			gone[p] = true
			delete(l.leases, p)
		}
	}
	return gone
}

// report fails the test, in words for the first ten. The lock is held.
func (l *ledger) report(format string, args ...any) {
	if l.wrong++; l.wrong <= 10 {
		l.t.Errorf(format, args...)
	}
}

// watch looks at what the cluster has, again and again.
func (l *ledger) watch(ctx context.Context, c *Cluster, n *Node) {
	for ctx.Err() == nil {
		began := time.Now()
		if got, err := c.Bindings(ctx, n, source); err == nil {
			l.compare(began, got)
		} else if ctx.Err() == nil { // else the test is over
			l.t.Errorf("look at the cluster: %v", err)
		}
	}
}

// compare wants everything that the cluster once had of what clients hold to be still there, and what has gone to stay away. The
// listing began at that time.
func (l *ledger) compare(began time.Time, got map[netip.Prefix]Lease) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.looks++
	for p, h := range l.leases {
		have, there := got[p]
		there = there && have.DUID == h.duid && have.IAID == h.iaid
		switch {
		case !h.released.IsZero() && h.released.Before(began):
			if there && h.gone {
				l.report("%v was given back %v ago, had ended, and is there again: %+v", p, began.Sub(h.released), have)
			} else if there {
				l.stayed = max(l.stayed, began.Sub(h.released))
			}
			h.gone = !there
		case h.leaving || !h.since.Before(began):
		case !there && h.seen:
			l.report("client %s has had %v for %v, and the cluster no longer has it: %+v", h.duid, p, began.Sub(h.since), have)
			h.seen = false
		case !there:
			l.late = max(l.late, began.Sub(h.since))
		default:
			h.seen = true
		}
	}
}

// settled waits until the cluster has what clients hold by now, and has no more what they have given back.
func (l *ledger) settled(step string) {
	l.t.Helper()
	by := time.Now()
	Until(l.t, "the cluster has what clients hold: "+step, func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for p, h := range l.leases {
			switch {
			case !h.released.IsZero() && h.released.Before(by) && !h.gone:
				return fmt.Errorf("%v has been given back, and is still there", p)
			case !h.leaving && h.since.Before(by) && !h.seen:
				return fmt.Errorf("%v of client %s is missing", p, h.duid)
			}
		}
		return nil
	})
}

// ends compares what a subscriber was told with what clients hold: of an end only for what they gave back, and nothing after that. log is
// what `leasehold watch --json` wrote.
func (l *ledger) ends(log string) error {
	ended := map[netip.Prefix]bool{}
	l.mu.Lock()
	defer l.mu.Unlock()
	told := func(p netip.Prefix, duid string, valid uint32) error {
		h := l.leases[p]
		if h == nil || strings.ReplaceAll(duid, ":", "") != h.duid {
			return nil
		}
		switch {
		case valid == 0 && !h.leaving:
			return &neverError{fmt.Errorf("a subscriber was told that %v has ended, which client %s holds", p, duid)}
		case valid != 0 && ended[p] && !h.rebound:
			return &neverError{fmt.Errorf("a subscriber was told that client %s has %v again, which it gave back", duid, p)}
		}
		ended[p] = valid == 0
		return nil
	}
	for line := range strings.Lines(log) {
		if !strings.HasPrefix(line, "{") || !strings.HasSuffix(line, "\n") {
			continue
		}
		var e struct {
			Event, DUID string
			Addresses   []struct {
				Address netip.Addr
				Valid   uint32
			}
			Prefixes []struct {
				Prefix netip.Prefix
				Valid  uint32
			}
		}
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			return &neverError{fmt.Errorf("read what a subscriber was told: %w", err)}
		}
		for _, a := range e.Addresses {
			if err := told(netip.PrefixFrom(a.Address, 128), e.DUID, a.Valid); err != nil {
				return err
			}
		}
		for _, d := range e.Prefixes {
			if err := told(d.Prefix, e.DUID, d.Valid); err != nil {
				return err
			}
		}
	}
	for p, h := range l.leases {
		if !h.released.IsZero() && !ended[p] {
			return fmt.Errorf("no subscriber was told that %v has ended", p)
		}
	}
	return nil
}
