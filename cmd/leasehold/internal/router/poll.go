package router

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// changesInterval is the longest time between two queries for the changes of a link. The value is chosen so that a change reaches the router within ten
// seconds, including the time that it needs from the DHCP server to the cluster.
const changesInterval = 7 * time.Second

// deliveryTime is the longest time that a lease usually needs to get from the DHCP server to the cluster.
const deliveryTime = 300 * time.Millisecond

// poller queries the servers for the leases that have changed since the last round. It does not report servers that fail, because each round reports them.
type poller struct {
	*service
	since   *uint32               // the base time of the last answers; nil if the servers send no base time, and therefore cannot list changes
	due     time.Time             // when the next queries for changes are due
	refused map[netip.Prefix]bool // the links for which the servers refuse queries for changes
}

func (s *service) newPoller(last round) *poller {
	p := &poller{service: s, since: last.base, refused: map[netip.Prefix]bool{}}
	p.scheduleAfter(time.Now())
	return p
}

// scheduleAfter sets the time of the next queries for changes. "began" is when the previous queries started. The interval has a random part, so that routers
// that started together do not all ask at once. A router with thousands of links gets a longer interval, so that it spends at most half of its time on these
// queries.
func (p *poller) scheduleAfter(began time.Time) {
	p.due = began.Add(max(changesInterval-rand.N(changesInterval/7), 2*time.Since(began)))
}

// askForChanges queries each link for the leases that have changed since the last answers (RFC 7653 6.3.2). It does nothing before the time p.due.
func (p *poller) askForChanges(ctx context.Context, keep *requestor.Connections) {
	if p.since == nil || time.Now().Before(p.due) {
		return
	}
	defer p.scheduleAfter(time.Now())
	client, release := p.begin(keep)
	defer release()
	var links []netip.Prefix
	p.withTable(func(t *table.Table) { links = t.Links() })
	base, isComplete, news := watchBaseTime(&client), true, changeSet{running: map[netip.Prefix]bool{}}
	for _, link := range slices.DeleteFunc(links, func(link netip.Prefix) bool { return p.refused[link] }) {
		err := p.askLink(ctx, client, link, p.since, func(c *requestor.Client) {
			if news.holdEnds(c, link.Masked()) {
				p.applyNews(c, link.Masked())
			}
		})
		switch {
		case err == nil || notConfigured(err):
		case isRefusal(err):
			p.refused[link] = true
		case affectsOneLink(err):
			isComplete = false
		default:
			return // drop the collected ends: the next queries return them again, together with any leases that replace them
		}
	}
	news.applyEnds(p.applyNews)
	if next := base(); isComplete && next != nil {
		p.since = next
	}
}

// askForNewClients sends a query by client-id for each client that has just got a reply from the DHCP server, unless the table already has the client's leases.
// The queries for changes would find these leases too late, or never: with its lease cache, Kea stores no change when a client moves here from another router.
func (p *poller) askForNewClients(ctx context.Context, keep *requestor.Connections) {
	for range len(p.newClients) {
		c, isKnown := <-p.newClients, false
		pause(ctx, deliveryTime-time.Since(c.Answered))
		if p.withTable(func(t *table.Table) { isKnown = c.isKnownTo(t) }); isKnown || p.refusesClients {
			continue
		}
		client, release := p.begin(keep)
		query := requestor.Query{Type: dhcpv6.QueryByClientID, ClientID: c.DUID, LinkAddress: c.link.Addr(), RelayData: true, BaseTime: true}
		err := p.askServers(ctx, client, query, func(found *requestor.Client) { p.applyNews(found, c.link.Masked()) })
		if release(); err != nil && !notConfigured(err) && !errors.Is(err, requestor.ErrUnwatched) {
			p.refusesClients = isRefusal(err)
			return
		}
	}
}

// begin takes the lock askingLinks, and returns the settings for a query. Changes from a subscription wait until the caller calls release, so that an
// older answer cannot overwrite them.
func (p *poller) begin(keep *requestor.Connections) (client requestor.Config, release func()) {
	p.askingLinks <- struct{}{}
	client = p.client
	client.Keep, client.DataTimeout = keep, changesInterval/2
	return client, func() { <-p.askingLinks }
}

func (s *service) applyNews(c *requestor.Client, link netip.Prefix) {
	s.withTable(func(t *table.Table) { t.ApplyNews(c, link, time.Now()) })
	notify(s.tableChanged)
}

// isRefusal reports whether a server does not allow or understand a query.
func isRefusal(err error) bool {
	return anyStatus(err, func(s *requestor.StatusError) bool { return s.Status != dhcpv6.StatusQueryTerminated })
}

// changeSet collects ended leases, so that they are applied only after all links have been queried. A lease that has moved to another link is reported as
// ended on its former link. Applying that end at once would remove the route, but the route must change in one step.
type changeSet struct {
	running map[netip.Prefix]bool
	ends    []end
}

type end struct {
	requestor.Client // the client, with only those of its leases that have ended
	link             netip.Prefix
}

// holdEnds removes the ended leases from c, and saves them for applyEnds. It reports whether c still has a lease.
func (s *changeSet) holdEnds(c *requestor.Client, link netip.Prefix) bool {
	e := end{link: link}
	c.Prefixes = slices.DeleteFunc(c.Prefixes, func(p requestor.Prefix) bool {
		if p.Valid > 0 {
			s.running[p.Prefix] = true
		} else {
			e.Prefixes = append(e.Prefixes, p)
		}
		return p.Valid == 0
	})
	c.Addresses = slices.DeleteFunc(c.Addresses, func(a requestor.Address) bool {
		if a.Valid > 0 {
			s.running[hostPrefix(a.Address)] = true
		} else {
			e.Addresses = append(e.Addresses, a)
		}
		return a.Valid == 0
	})
	if len(e.Prefixes)+len(e.Addresses) > 0 {
		e.DUID, e.LastTransaction, e.HasBaseTime, e.BaseTime = bytes.Clone(c.DUID), c.LastTransaction, c.HasBaseTime, c.BaseTime
		s.ends = append(s.ends, e)
	}
	return len(c.Prefixes)+len(c.Addresses) > 0
}

// applyEnds passes the ended leases that holdEnds has saved to the function apply. It skips a lease that was also reported as active on some link.
func (s *changeSet) applyEnds(apply func(*requestor.Client, netip.Prefix)) {
	for _, e := range s.ends {
		e.Prefixes = slices.DeleteFunc(e.Prefixes, func(p requestor.Prefix) bool { return s.running[p.Prefix] })
		e.Addresses = slices.DeleteFunc(e.Addresses, func(a requestor.Address) bool { return s.running[hostPrefix(a.Address)] })
		apply(&e.Client, e.link)
	}
}

func hostPrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }

// watchBaseTime sets a callback in client that records the base time of each answer. The returned function gives the earliest base time so far, or nil if
// there was none. Changes from that time on may be missing from the answers.
func watchBaseTime(client *requestor.Config) func() *uint32 {
	var mu sync.Mutex
	var earliest *uint32
	client.BaseTime = func(seconds uint32) {
		mu.Lock()
		defer mu.Unlock()
		if earliest == nil || int32(seconds-*earliest) < 0 { // the numbers wrap around (RFC 7653 6.3.1)
			earliest = &seconds
		}
	}
	return func() *uint32 {
		mu.Lock()
		defer mu.Unlock()
		return earliest
	}
}
