package relays

import (
	"net/netip"

	"github.com/gaissmai/bart"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// roster indexes the relays of one version of the policy. It never changes.
type roster struct {
	requestors    *leasequery.Policy // identifies the version: each version has another pointer
	relays        []config.Relay
	byAddress     bart.Table[*config.Relay]
	owners        map[string]string // relay names by relay-id
	nobodyAllowed bool
	certificates  map[string]string // maps the name of each stanza that allows certificates to the first certificate name in that stanza
	answersIPv4   bool
}

func newRoster(p config.Policy, requestors *leasequery.Policy, answersIPv4 bool) *roster {
	r := &roster{requestors: requestors, relays: p.Relays, owners: map[string]string{}, nobodyAllowed: len(p.Relays)+len(p.Requestors) == 0,
		certificates: map[string]string{}, answersIPv4: answersIPv4}
	for _, stanza := range p.Requestors {
		if len(stanza.Names) > 0 {
			r.certificates[stanza.Name] = stanza.Names[0]
		}
	}
	for i := range r.relays {
		relay := &r.relays[i]
		for _, prefix := range relay.Prefixes() {
			r.byAddress.Insert(prefix, relay)
		}
		if id := relay.RelayIDBytes(); len(id) > 0 {
			r.owners[string(id)] = relay.Name
		}
	}
	return r
}

// stanzaName returns the name of the stanza that covers the address a and no other address. It returns "" if there is no such stanza.
func (r *roster) stanzaName(a netip.Addr) string {
	if stanza, ok := r.requestors.Lookup(a); ok && len(stanza.Prefixes) == 1 && stanza.Prefixes[0].IsSingleIP() {
		return stanza.Name
	}
	return ""
}

// stanzaOf returns the stanza that gives a requestor its rights; nil if there is none.
func (r *roster) stanzaOf(address, certificate string) *leasequery.Requestor {
	stanza, known := r.requestors.LookupNames([]string{certificate})
	if a, err := netip.ParseAddr(address); !known && err == nil {
		stanza, _ = r.requestors.Lookup(a)
	}
	return stanza
}
