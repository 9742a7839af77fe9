package leasequery

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/gaissmai/bart"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// RelayDataMode selects when an answer includes OPTION_LQ_RELAY_DATA (RFC 5007 4.1.2.4).
type RelayDataMode uint8

// The relay data modes.
const (
	RelayDataDefault   RelayDataMode = iota // use the mode in the engine's Config
	RelayDataOnRequest                      // send relay data only if the query's OPTION_ORO asks for it
	RelayDataAlways                         // send relay data for every client whose message came through a relay
)

// RelayDataPlace selects where OPTION_LQ_RELAY_DATA is placed in a LEASEQUERY-REPLY over UDP. The setting exists because RFC 5007 4.1.2.4
// is ambiguous about the position. Over TCP the option is always inside OPTION_CLIENT_DATA.
type RelayDataPlace uint8

// The possible positions of OPTION_LQ_RELAY_DATA in a reply.
const (
	RelayDataPlaceDefault RelayDataPlace = iota // use the position in the engine's Config
	RelayDataInClientData                       // within OPTION_CLIENT_DATA
	RelayDataInMessage                          // at the top level of the message, next to OPTION_CLIENT_DATA
)

// Requestor is one entry of the policy, also called a stanza. It identifies requestors by source address or certificate name, and sets
// their rights and limits.
type Requestor struct {
	Name       string
	Prefixes   []netip.Prefix      // source addresses that this policy entry applies to
	Names      []string            // names in TLS client certificates that this policy entry applies to
	QueryTypes []dhcpv6.QueryType  // the allowed query types; empty allows all
	Restricted *Restriction        // limits the bindings that the requestor sees; nil means no limit
	Sensitive  []dhcpv6.OptionCode // options hidden from the requestor, in addition to Config.Sensitive
	RelayData  RelayDataMode
	Relayed    bool // whether the server also answers this requestor's UDP queries that arrive inside Relay-forward messages

	RelayDataPlace  RelayDataPlace
	NoActive        bool                // whether the requestor's subscriptions (RFC 7653) are refused
	ActiveSensitive []dhcpv6.OptionCode // options hidden from subscriptions, in addition to Sensitive and the options that Config hides

	MaxConnections          int // limit of open TCP connections; 0 means the server's default
	MaxQueriesPerConnection int // limit of concurrent queries on one connection; 0 means the server's default
	MaxQueries              int // limit of concurrent queries on all connections; 0 means the server's default
	MaxSubscriptions        int // limit of concurrent subscriptions; 0 means the server's default

	Rate  float64 // limit of queries per second, counted separately for TCP and UDP; 0 means the server's default
	Burst int     // burst size of the rate limit; 0 means 2 * Rate if Rate is set, otherwise the server's default

	SensitiveIPv4 []uint8 // codes of the DHCPv4 options (RFC 2132) that are hidden from the requestor
}

// Query types that exist only in DHCPv4. They are used in Requestor.QueryTypes and in the query log; the numbers never appear on the wire.
const (
	QueryByMAC  dhcpv6.QueryType = 6 // query by MAC address (RFC 4388 6.2)
	QueryForAll dhcpv6.QueryType = 7 // query for all configured addresses (RFC 6926 7.2)
)

// Allows reports whether the requestor may send this type of query.
func (r *Requestor) Allows(q dhcpv6.QueryType) bool {
	return r == nil || len(r.QueryTypes) == 0 || slices.Contains(r.QueryTypes, q)
}

// ErrPolicy is wrapped by every error about an invalid policy.
var ErrPolicy = errors.New("requestor policy")

// Policy maps source addresses and certificate names to policy entries (type Requestor). The zero Policy has no entries. A Policy is
// immutable and safe for concurrent use.
type Policy struct {
	table  *bart.Table[*Requestor]
	names  map[string]named
	relays *bart.Table[int] // nil without WithRelays
}

// NewPolicy builds a Policy from the given entries. If a prefix or name is invalid or appears twice, the error wraps ErrPolicy and
// identifies the entry.
func NewPolicy(requestors []Requestor) (*Policy, error) {
	p := &Policy{table: &bart.Table[*Requestor]{}}
	for i := range requestors {
		r := requestors[i]
		for _, prefix := range r.Prefixes {
			if !prefix.IsValid() {
				return nil, fmt.Errorf("%w: requestor %d (%q): bad prefix", ErrPolicy, i, r.Name)
			}
			if other, dup := p.table.Get(prefix.Masked()); dup {
				return nil, fmt.Errorf("%w: requestor %d (%q): %v already belongs to requestor %q", ErrPolicy, i, r.Name, prefix, other.Name)
			}
			p.table.Insert(prefix.Masked(), &r)
		}
		if err := p.addNames(i, &r); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// Lookup returns the policy entry for a source address, by longest prefix match. ok is false if no entry matches.
func (p *Policy) Lookup(a netip.Addr) (r *Requestor, ok bool) {
	if p == nil || p.table == nil {
		return nil, false
	}
	return p.table.Lookup(a.Unmap())
}

// WithRelays returns a copy of the policy that knows which addresses belong to one relay: each element of relays has the prefixes of one. It
// gives nobody a right to ask.
func (p *Policy) WithRelays(relays [][]netip.Prefix) *Policy {
	with := *p
	with.relays = &bart.Table[int]{}
	for i, prefixes := range relays {
		for _, prefix := range prefixes {
			with.relays.Insert(prefix.Masked(), i)
		}
	}
	return &with
}

// SameRelay reports whether two addresses belong to one relay of WithRelays, by longest prefix match. Their policy entries may differ.
func (p *Policy) SameRelay(a, b netip.Addr) bool {
	if p == nil || p.relays == nil {
		return false
	}
	one, knowsA := p.relays.Lookup(a.Unmap())
	other, knowsB := p.relays.Lookup(b.Unmap())
	return knowsA && knowsB && one == other
}

// Limit returns the requestor's rate limit in queries per second, and its burst size. The arguments are the server's defaults. If r.Rate is
// set, Limit returns r.Rate and r.Burst, even if r.Burst is 0. If only r.Burst is set, Limit returns the default rate and r.Burst.
func (r *Requestor) Limit(rate float64, burst int) (float64, int) {
	switch {
	case r.Rate > 0:
		return r.Rate, r.Burst
	case r.Burst > 0:
		return rate, r.Burst
	}
	return rate, burst
}

// SameRights reports whether two policy entries allow the same queries, and let a requestor see the same data over TCP. It ignores the
// addresses, names and limits of the entries.
func (r *Requestor) SameRights(other *Requestor) bool {
	rights := func(r *Requestor) Requestor {
		return Requestor{
			QueryTypes: r.QueryTypes, Restricted: r.Restricted, Sensitive: r.Sensitive, RelayData: r.RelayData,
			NoActive: r.NoActive, ActiveSensitive: r.ActiveSensitive, SensitiveIPv4: r.SensitiveIPv4,
		}
	}
	return r == other || reflect.DeepEqual(rights(r), rights(other))
}
