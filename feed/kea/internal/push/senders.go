package push

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// senders are the machines from which Kea's servers push leases. There are two if both servers of a pair have this agent as their
// backup peer. If the connection between the two servers is cut, each gives leases that the other does not list, and this agent reads the
// list of only one.
type senders struct {
	mu            sync.Mutex
	newest, other string    // the address of the last push, and that of the last one from elsewhere
	at, both      time.Time // when the last push came, and when the pushes last changed back to the address before
}

// sendersFor is how long two servers still count as senders after one of them has stopped pushing.
const sendersFor = time.Hour

// note remembers from which address a push of leases came.
func (s *senders) note(from string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if from != s.newest {
		if from == s.other { // if it is a third address, perhaps one Kea has got another address
			s.both = now
		}
		s.newest, s.other = from, s.newest
	}
	s.at = now
}

// notice returns a notice for the operator if two servers push; else nothing.
func (s *senders) notice() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.both.IsZero() || s.at.Sub(s.both) > sendersFor {
		return ""
	}
	return fmt.Sprintf("two Kea servers push to this agent, from %s and %s: under \"peers\" in the HA configuration of each server, name only that server's own agent", min(s.newest, s.other), max(s.newest, s.other))
}

func hostOf(r *http.Request) string {
	from, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return from
}

// wrongServers has the servers of the other family that push to this agent. Kea's DHCPv4 and DHCPv6 servers have the same hook, so an operator
// who has put the peer into the wrong configuration sees no error there.
type wrongServers struct {
	mu   sync.Mutex
	open map[uint64]string // their addresses, by connection
	last string            // the address that was added last
}

// add registers a connection, and reports whether its address differs from the last one.
func (f *wrongServers) add(conn uint64, from string) (isNew bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.open == nil {
		f.open = map[uint64]string{}
	}
	isNew, f.open[conn], f.last = f.last != from, from, from
	return isNew
}

func (f *wrongServers) remove(conn uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.open, conn)
}

// trouble describes one of the connected servers; empty: there is none. own is the family of the source.
func (f *wrongServers) trouble(own scan.Family) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.open) == 0 {
		return ""
	}
	return describeWrongServer(slices.Min(slices.Collect(maps.Values(f.open))), own)
}

func describeWrongServer(from string, own scan.Family) string {
	return own.Other().Spell("a DHCPv6 server of Kea (kea-dhcp6) pushes from ") + from +
		own.Spell(", and its leases are not fed: make this agent a backup peer of the DHCPv6 server (kea-dhcp6), and give the other server an agent of its own")
}
