package router

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/protocol/querylog"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// These limits keep the cost of the service's checks the same for any number of customers.
const (
	routesPerCheck   = 2000 // routes that one check follows; the next check goes on with the others
	divertedPerCheck = 500  // diverted routes that it follows again besides, so that a finding ends soon after its cause
	maxUplinks       = 4    // interfaces on which a packet is assumed to arrive
	unlistedPerPoll  = 100  // links of unlisted interfaces that are asked for in each poll_interval
	unlistedSample   = 5    // prefixes that are remembered for such a link
)

// pathCheck is the state of the pass over all routes.
type pathCheck struct {
	queue    []table.Route              // the routes that this pass has not followed yet
	diverted map[table.Route]table.Path // where the packets go instead
}

// check follows the next routes, and puts all findings into the log and the metrics.
func (s *service) check() error {
	var routes []table.Route
	var overdue []netip.Prefix
	s.withTable(func(t *table.Table) {
		if overdue = t.OverduePrefixes(); len(s.paths.queue) == 0 {
			s.paths.queue = t.Routes()
		}
	})
	for r := range s.paths.diverted {
		if routes = append(routes, r); len(routes) == divertedPerCheck {
			break
		}
	}
	n := min(len(s.paths.queue), routesPerCheck)
	routes, s.paths.queue = append(routes, s.paths.queue[:n]...), s.paths.queue[n:]
	if _, _, err := s.followRoutes(routes); err != nil {
		return err
	}
	found, err := s.find(overdue)
	if err == nil {
		s.findings.update(found, s.log, s.metrics.findings)
	}
	return err
}

// followRoutes asks the kernel where the packets of each route would go, and updates s.paths.diverted. It returns for how many routes the answer
// was clear, and for how many it was not.
func (s *service) followRoutes(routes []table.Route) (followed, unclear int, err error) {
	var uplinks []int
	s.withTable(func(t *table.Table) {
		uplinks = t.Uplinks(maxUplinks)
		// The kernel may pass over a route without a carrier, which has a finding of its own.
		skip := func(r table.Route) bool { return !t.Installed(r) || !t.HasCarrier(r.Index) }
		routes = slices.DeleteFunc(routes, skip)
		maps.DeleteFunc(s.paths.diverted, func(r table.Route, _ table.Path) bool { return skip(r) })
	})
	for _, r := range routes {
		path, delivered, err := s.followRoute(r, uplinks)
		if err != nil {
			return 0, 0, err
		}
		switch delete(s.paths.diverted, r); {
		case delivered:
		case path.Unclear:
			unclear++
		default:
			s.paths.diverted[r] = path
		}
	}
	return len(routes) - unclear, unclear, nil
}

// followRoute reports whether packets for the first and the last address of r's prefix reach the customer from one of the uplinks. One is enough,
// because the others may be for management. If they do not, it returns where one of them goes.
func (s *service) followRoute(r table.Route, uplinks []int) (wrong table.Path, delivered bool, err error) {
	if len(uplinks) == 0 {
		uplinks = []int{r.Index} // it selects the VRF
	}
	for _, from := range uplinks {
		for _, to := range []netip.Addr{r.Prefix.Addr(), lastAddress(r.Prefix)} {
			if wrong, err = s.kernel.Lookup(to, from); err != nil {
				return wrong, false, fmt.Errorf("ask where a packet would go: %w", err)
			}
			if s.withTable(func(t *table.Table) { delivered = t.Delivers(r, wrong) }); !delivered {
				break
			}
		}
		if delivered {
			break
		}
	}
	return wrong, delivered, nil
}

func lastAddress(p netip.Prefix) netip.Addr {
	a := p.Addr().As16()
	for i := p.Bits() / 8; i < len(a); i++ {
		a[i] |= 0xff >> max(p.Bits()-8*i, 0)
	}
	return netip.AddrFrom16(a)
}

// wantsUnlisted reports whether the operator wants to know of customers on unlisted interfaces. If not, the queries for them are saved.
func (s *service) wantsUnlisted() bool {
	return newCollector(s.cfg.Findings.Silence).silenced(diagnose.RoutesUnlisted, "", netip.Prefix{}) == ""
}

// askUnlisted asks whether there are customers on the interfaces that the configuration does not list, for up to most links. The next call goes
// on with the others. The queries are trials: most are for an uplink, and the cluster must not count them as this relay's failures.
func (s *service) askUnlisted(ctx context.Context, most int) (failed error) {
	if len(s.unlistedQueue) == 0 {
		s.withTable(func(t *table.Table) {
			s.unlistedQueue = t.UnlistedLinks()
			maps.DeleteFunc(s.unlisted, func(link netip.Prefix, _ []table.Route) bool {
				_, stays := slices.BinarySearchFunc(s.unlistedQueue, link, netip.Prefix.Compare)
				return !stays
			})
		})
	}
	client := s.client
	client.ClientID, client.Keep = querylog.TrialDUID(), &requestor.Connections{}
	defer client.Keep.Close()
	for ; most > 0 && len(s.unlistedQueue) > 0; most-- {
		link := s.unlistedQueue[0]
		s.unlistedQueue = s.unlistedQueue[1:]
		var routes []table.Route
		err := s.askLink(ctx, client, link, nil, func(c *requestor.Client) {
			if len(routes) < unlistedSample {
				s.withTable(func(t *table.Table) { routes = append(routes, t.UnlistedRoutes(c)...) })
			}
		})
		if err == nil || notConfigured(err) {
			s.withTable(func(*table.Table) { s.unlisted[link] = routes })
		} else if failed = fmt.Errorf("ask for link %v: %w", link.Masked(), err); !affectsOneLink(err) {
			break
		}
	}
	return failed
}

// unroutedCustomers returns routes that customers on unlisted interfaces need and lack. Another program may route these prefixes.
func (s *service) unroutedCustomers() (unrouted []table.Route, _ error) {
	var uplinks []int
	var routes []table.Route
	s.withTable(func(t *table.Table) {
		uplinks = t.Uplinks(maxUplinks)
		for _, link := range slices.SortedFunc(maps.Keys(s.unlisted), netip.Prefix.Compare) {
			routes = append(routes, s.unlisted[link]...)
		}
		routes = slices.DeleteFunc(routes, func(r table.Route) bool { return !t.IsUnlisted(r.Index) })
	})
	for _, r := range routes[:min(len(routes), routesPerCheck)] {
		path, delivered, err := s.followRoute(r, uplinks)
		if err != nil {
			return nil, err
		}
		if !delivered && path.Index != r.Index {
			unrouted = append(unrouted, r)
		}
	}
	return unrouted, nil
}

// lacksRelay reports whether it is certain that no socket has UDP port 547, on which every relay receives (RFC 8415 7.2).
func lacksRelay(proc fs.FS) bool {
	sockets, err := fs.ReadFile(proc, "net/udp6")
	for line := range bytes.Lines(sockets) {
		if fields := bytes.Fields(line); len(fields) > 1 && bytes.HasSuffix(fields[1], []byte(":0223")) {
			return false
		}
	}
	return err == nil
}

// setting returns the number in a file of /proc, or -1 if there is none.
func setting(proc fs.FS, name string) int {
	text, _ := fs.ReadFile(proc, name)
	n, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return -1
	}
	return n
}

// forwards reports whether the kernel forwards IPv6, or that is not known.
func forwards(proc fs.FS) bool {
	if setting(proc, "sys/net/ipv6/conf/all/forwarding") != 0 {
		return true
	}
	// Since Linux 6.17, forwarding can also be enabled for single interfaces. Do not use a glob to find that setting. A glob would list all settings of
	// each interface, which takes a second for 4,000 sessions.
	interfaces, _ := fs.ReadDir(proc, "sys/net/ipv6/conf")
	return slices.ContainsFunc(interfaces, func(i fs.DirEntry) bool {
		return setting(proc, "sys/net/ipv6/conf/"+i.Name()+"/force_forwarding") > 0
	})
}
