package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// The defaults of Config.Every, the interval between resyncs.
const (
	DefaultEvery       = 5 * time.Minute // without subscriptions
	DefaultActiveEvery = time.Hour       // with subscriptions, which report every change
)

const (
	maxQueries       = math.MaxInt16 // an entry stores the number of its query in 16 bits
	maxSubscriptions = 64            // each is one connection to the server
)

// DefaultMaxBindings is the default of Config.MaxBindings.
const DefaultMaxBindings = requestor.DefaultMaxBindings

// ErrConfig is wrapped by every error about an invalid configuration.
var ErrConfig = errors.New("upstream configuration")

// Config specifies the upstream servers and the queries. The source treats the answers to all queries together as the server's complete set of
// leases.
type Config struct {
	// Servers are addresses in the format of requestor.ServerAddress, which are tried in turn. All addresses must belong to the same server, or to
	// one cluster of servers that share their leases.
	Servers []string
	// Requestor has the ClientID, TLS and timeouts for the queries. The source itself sets Stream, Tolerant, Server, Discarded and Report. The
	// field Rounds defaults to 1. MinBackoff and MaxBackoff are also the source's pauses after a failure.
	Requestor requestor.Config

	Links     []Link            // links for QUERY_BY_LINK_ADDRESS
	RelayIDs  [][]byte          // DUIDs of relays for QUERY_BY_RELAY_ID
	RemoteIDs []dhcpv6.RemoteID // remote-ids for QUERY_BY_REMOTE_ID
	ClientIDs [][]byte          // DUIDs of clients for QUERY_BY_CLIENTID
	Addresses []netip.Addr      // addresses for QUERY_BY_ADDRESS
	// Options are the client options that the source requests and passes to the cluster. nil means OPTION_CLIENT_FQDN; an empty list means none.
	Options []dhcpv6.OptionCode

	// Active turns on active leasequery (RFC 7653). The source opens one subscription for each query, and at most 64 subscriptions. If the server
	// refuses subscriptions, the source uses bulk queries. If the server refuses only some subscriptions, bulk queries replace only those.
	Active bool
	// Everything makes the source use a single subscription to all leases of the server. It needs Active. Set Everything only if the configured
	// queries together cover all leases: if no query finds a lease, the next resync removes that lease from the cluster.
	Everything bool
	// Every is the interval between resyncs, with 10 % jitter. 0 means DefaultEvery, or DefaultActiveEvery with Active.
	Every time.Duration
	// MaxBindings limits how many of the server's bindings the source keeps in memory. 0 means DefaultMaxBindings.
	MaxBindings int
	// Own returns the server DUID of the cluster that receives the leases. If the upstream server has this DUID, the cluster would feed itself, so
	// the source refuses that server. If Own is nil, this check is skipped.
	Own    func(context.Context) ([]byte, error)
	Logger *slog.Logger // nil: nothing is logged
}

// Link is a link of the upstream server, whose leases are queried by link-address.
type Link struct {
	Name     string         // the link's label; leases also refer to the link by this name
	Prefixes []netip.Prefix // if set, the link is also defined in the cluster; may be empty if Ask is set
	Relays   []netip.Addr   // link-addresses of relays that are outside the prefixes
	// Ask has the link-addresses to query, one query for each. If Ask is empty, the first address of each prefix is queried. Each prefix needs its
	// own query, because some servers (Kea) answer for only one subnet of a shared network at a time.
	Ask []netip.Addr

	AddressPools []binding.Range // see binding.Link
}

// query is one of the configured bulk queries.
type query struct {
	requestor.Query
	name string // for logs and problems
	link int    // index in Config.Links of the link that the query asks about, or noLink
}

const noLink = -1

// Check reports whether New accepts the configuration. The error wraps ErrConfig.
func (c Config) Check() error {
	_, _, err := c.complete()
	return err
}

// complete fills in the defaults, checks the configuration, and returns its queries. The error wraps ErrConfig.
func (c Config) complete() (Config, []query, error) {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.Options == nil {
		c.Options = []dhcpv6.OptionCode{dhcpv6.OptionClientFQDN}
	}
	c.MaxBindings = cmp.Or(c.MaxBindings, DefaultMaxBindings)
	if c.Every == 0 {
		c.Every = DefaultEvery
		if c.Active {
			c.Every = DefaultActiveEvery
		}
	}
	c.Requestor.Rounds = cmp.Or(c.Requestor.Rounds, 1)
	queries, err := c.queries()
	if err != nil {
		return c, nil, err
	}
	switch {
	case len(c.Servers) == 0:
		return c, nil, fmt.Errorf("%w: no server to ask", ErrConfig)
	case len(queries) == 0:
		return c, nil, fmt.Errorf("%w: nothing to ask for", ErrConfig)
	case len(queries) > maxQueries:
		return c, nil, fmt.Errorf("%w: %d queries, want at most %d", ErrConfig, len(queries), maxQueries)
	case c.Every < 0 || c.MaxBindings < 0:
		return c, nil, fmt.Errorf("%w: every %v, at most %d bindings: neither may be negative", ErrConfig, c.Every, c.MaxBindings)
	case c.Active && !c.Everything && len(queries) > maxSubscriptions:
		return c, nil, fmt.Errorf("%w: %d queries, but at most %d can have subscriptions: set everything: true", ErrConfig, len(queries), maxSubscriptions)
	}
	return c, queries, nil
}

// queries returns the bulk queries. The queries by link come first, so that the bindings that they find get their link.
func (c *Config) queries() ([]query, error) {
	var out []query
	for i := range c.Links {
		l := &c.Links[i]
		ask := l.Ask
		if len(ask) == 0 {
			for _, p := range l.Prefixes {
				ask = append(ask, p.Addr())
			}
		}
		if len(ask) == 0 {
			return nil, fmt.Errorf("%w: link %q has neither prefixes nor an address to ask by", ErrConfig, l.Name)
		}
		if len(l.Prefixes) > 0 {
			if err := l.definition().Validate(); err != nil {
				return nil, fmt.Errorf("%w: %w", ErrConfig, err)
			}
		}
		for _, a := range ask {
			out = append(out, query{requestor.Query{Type: dhcpv6.QueryByLinkAddress, LinkAddress: a}, fmt.Sprintf("link %s by %v", l.Name, a), i})
		}
	}
	for _, id := range c.RelayIDs {
		out = append(out, query{requestor.Query{Type: dhcpv6.QueryByRelayID, RelayID: id}, "relay-id " + binding.FormatDUID(id), noLink})
	}
	for _, id := range c.RemoteIDs {
		out = append(out, query{requestor.Query{Type: dhcpv6.QueryByRemoteID, RemoteID: id},
			fmt.Sprintf("remote-id %d:%x", id.Enterprise, id.ID), noLink})
	}
	for _, id := range c.ClientIDs {
		out = append(out, query{requestor.Query{Type: dhcpv6.QueryByClientID, ClientID: id}, "client-id " + binding.FormatDUID(id), noLink})
	}
	for _, a := range c.Addresses {
		out = append(out, query{requestor.Query{Type: dhcpv6.QueryByAddress, Address: a}, "address " + a.String(), noLink})
	}
	for i := range out {
		out[i].RelayData, out[i].BaseTime, out[i].Options = true, true, c.Options
	}
	return out, nil
}

// pollInterval returns the interval between bulk queries when there are no subscriptions.
func (c *Config) pollInterval() time.Duration {
	if c.Active {
		return min(c.Every, DefaultEvery)
	}
	return c.Every
}

// definition returns the link in the form that the cluster stores.
func (l *Link) definition() *binding.Link {
	return &binding.Link{Label: l.Name, Names: []string{l.Name}, Prefixes: l.Prefixes, Relays: l.Relays, AddressPools: l.AddressPools}
}
