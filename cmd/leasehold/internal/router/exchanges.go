package router

import (
	"context"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/reply"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
)

const (
	mostExchanges  = 1 << 14 // how many DHCP exchanges may be queued while the kernel installs a large batch of routes
	mostNewClients = 64      // how many new clients may be queued for a query by client-id; further clients are left to the periodic queries for changes
)

// readReplies sends each observed reply of the DHCP server to the channel s.exchanges. It returns when ctx ends, or when reading fails.
func (s *service) readReplies(ctx context.Context) {
	err := reply.Read(ctx, func(e *table.Exchange) {
		select {
		case s.exchanges <- e:
		case <-ctx.Done():
		}
	})
	if err != nil {
		s.log.Warn("cannot read the DHCP server's replies; a customer who comes back in a new session or with a new address may have no route. "+
			"Run the service with the capability CAP_NET_RAW", "error", err)
	}
}

// noteExchanges passes the exchange e to the table, and then the other exchanges that are waiting.
func (s *service) noteExchanges(e *table.Exchange) {
	s.withTable(func(t *table.Table) {
		for waiting := len(s.exchanges); ; waiting-- {
			if c := (newClient{e, t.LinkOf(e.Levels)}); t.NoteExchange(e) && c.link.IsValid() && !c.isKnownTo(t) {
				select {
				case s.newClients <- c:
				default:
				}
			}
			if waiting == 0 {
				return
			}
			e = <-s.exchanges
		}
	})
}

// newClient is a client that has just got a prefix from the DHCP server.
type newClient struct {
	*table.Exchange
	link netip.Prefix
}

func (c newClient) isKnownTo(t *table.Table) bool {
	return !slices.ContainsFunc(c.Prefixes, func(p netip.Prefix) bool { return !t.Has(p, c.DUID) })
}
