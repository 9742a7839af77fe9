package kea

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// foreigners are the servers of the other family that take this agent for their backup peer. Kea's two servers have the same hook, and whoever put
// the peer into the configuration of the wrong one sees nothing wrong there.
type foreigners struct {
	mu   sync.Mutex
	open map[uint64]string // their addresses, by connection
	told string            // the one that was logged last
}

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
func (s *senders) note(r *http.Request, now time.Time) {
	from := hostOf(r)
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

// hostOf is the address from which a push came.
func hostOf(r *http.Request) string {
	from, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return from
}

// family tells which of Kea's servers a command is of; 0 if it does not show that.
func (r *request) family() scan.Family {
	switch {
	case strings.HasPrefix(r.Command, "lease6-"):
		return scan.IPv6
	case strings.HasPrefix(r.Command, "lease4-"), bytes.Contains(r.Service, []byte(`"dhcp4"`)):
		return scan.IPv4
	}
	return 0
}

// fromHook reports whether Kea's HA hook has sent leases, and not a script. For IPv4 both use the same commands, but only the hook names the
// service and always gives the time.
func (r *request) fromHook() bool {
	return r.Command == "lease6-bulk-apply" || (r.Command == "lease4-update" || r.Command == "lease4-del") && len(r.Service) > 0 &&
		bytes.Contains(r.Arguments, []byte(`"expire"`))
}

// foreign notes a push of Kea's other server, which does not belong here, and logs it once for each.
func (s *Server) foreign(r *http.Request, conn uint64) {
	from, f := hostOf(r), &s.foreigners
	f.mu.Lock()
	if f.open == nil {
		f.open = map[uint64]string{}
	}
	f.open[conn] = from
	news := f.told != from
	f.told = from
	f.mu.Unlock()
	if news {
		s.warnLimited("a " + misled(from, s.family.Get()))
	}
}

// left notes that the connection of such a server was closed.
func (f *foreigners) left(conn uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.open, conn)
}

// trouble is about such a server that is connected; empty: none is. own is the family of the source.
func (f *foreigners) trouble(own scan.Family) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	least := ""
	for _, from := range f.open {
		if least == "" || from < least {
			least = from
		}
	}
	if least == "" {
		return ""
	}
	return "a " + misled(least, own)
}

func misled(from string, own scan.Family) string {
	return own.Other().Spell("DHCPv6 server of Kea (kea-dhcp6) pushes from ") + from +
		own.Spell(", and its leases are not fed: make this agent a backup peer of the DHCPv6 server (kea-dhcp6), and give the other server an agent of its own")
}
