package policydoc

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/gaissmai/bart"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

func relayDataMode(m config.RelayDataMode) leasequery.RelayDataMode {
	switch m {
	case config.Always:
		return leasequery.RelayDataAlways
	case config.OnRequest:
		return leasequery.RelayDataOnRequest
	}
	return leasequery.RelayDataDefault
}

func relayDataPlace(p config.RelayDataPlace) leasequery.RelayDataPlace {
	switch p {
	case config.InClientData:
		return leasequery.RelayDataInClientData
	case config.InMessage:
		return leasequery.RelayDataInMessage
	}
	return leasequery.RelayDataPlaceDefault
}

func optionCodes(codes []uint16) []dhcpv6.OptionCode {
	var out []dhcpv6.OptionCode
	for _, c := range codes {
		out = append(out, dhcpv6.OptionCode(c))
	}
	return out
}

func optionCodesIPv4(codes []uint16) (out []uint8) {
	for _, c := range codes {
		out = append(out, uint8(c))
	}
	return out
}

// Requestors returns the rules of package leasequery for a checked policy. activeSensitive are options that no subscription gets.
//
// A relay gets its own stanza only where no stanza covers it, because naming a relay must not lift a restriction.
func Requestors(p config.Policy, activeSensitive []uint16) (*leasequery.Policy, error) {
	list := stanzas(p, activeSensitive)
	var covered bart.Lite
	for _, r := range list {
		for _, prefix := range r.Prefixes {
			covered.Insert(prefix)
		}
	}
	list, usual := slices.Grow(list, len(p.Relays)), withGlobalSettings(leasequery.Requestor{}, p, activeSensitive)
	var relays [][]netip.Prefix
	for _, relay := range p.Relays {
		usual.Name, usual.Prefixes = relay.Name, slices.DeleteFunc(relay.Prefixes(), covered.LookupPrefix)
		list, relays = append(list, usual), append(relays, relay.Prefixes())
	}
	policy, err := leasequery.NewPolicy(list)
	if err != nil {
		return nil, err
	}
	return policy.WithRelays(relays), nil
}

func stanzas(p config.Policy, activeSensitive []uint16) (list []leasequery.Requestor) {
	for i := range p.Requestors {
		list = append(list, withGlobalSettings(Stanza(&p.Requestors[i]), p, activeSensitive))
	}
	return list
}

// withGlobalSettings copies into a stanza the settings that the policy has for all requestors. Each stanza is then complete, so a new policy
// changes everything that a requestor sees in one step.
func withGlobalSettings(r leasequery.Requestor, p config.Policy, activeSensitive []uint16) leasequery.Requestor {
	r.Sensitive = append(r.Sensitive, optionCodes(p.Sensitive)...)
	r.SensitiveIPv4 = append(r.SensitiveIPv4, optionCodesIPv4(p.SensitiveIPv4)...)
	r.ActiveSensitive = append(r.ActiveSensitive, optionCodes(activeSensitive)...)
	r.RelayData = cmp.Or(r.RelayData, relayDataMode(p.RelayData.Mode), leasequery.RelayDataOnRequest)
	r.RelayDataPlace = cmp.Or(r.RelayDataPlace, relayDataPlace(p.RelayData.Place), leasequery.RelayDataInClientData)
	return r
}

// Digest returns a hash of what requestors may ask and see. Two nodes with the same version of the cluster's policy have the same digest if
// they treat all requestors alike. The order of the requestors, and of the values in their lists, does not matter.
func Digest(p config.Policy, activeSensitive []uint16) string {
	var texts []string
	list := stanzas(p, activeSensitive)
	if len(p.Relays) > 0 { // they are the same on all nodes, and have the same rights
		list = append(list, withGlobalSettings(leasequery.Requestor{}, p, activeSensitive))
	}
	for _, r := range list {
		lists := []string{formatSorted(r.Prefixes), formatSorted(r.Names), formatSorted(r.QueryTypes), formatSorted(r.Sensitive), formatSorted(r.ActiveSensitive)}
		if x := r.Restricted; x != nil {
			lists = append(lists, formatSorted(x.Links), formatSorted(x.RelayIDs), formatSorted(x.Addresses))
		}
		if len(r.SensitiveIPv4) > 0 {
			lists, r.SensitiveIPv4 = append(lists, formatSorted(r.SensitiveIPv4)), nil
		}
		r.Rate, r.Burst, r.MaxConnections, r.MaxQueriesPerConnection, r.MaxQueries, r.MaxSubscriptions = 0, 0, 0, 0, 0, 0 // limits may differ between machines
		r.Name, r.Prefixes, r.Names, r.QueryTypes, r.Sensitive, r.ActiveSensitive, r.Restricted = "", nil, nil, nil, nil, nil, nil
		// Versions without DHCPv4 lack that field, and must get the same digest during an upgrade.
		texts = append(texts, strings.Replace(fmt.Sprintf("%+v %q", r, lists), " SensitiveIPv4:[]", "", 1))
	}
	sum := sha256.Sum256([]byte(formatSorted(texts)))
	return hex.EncodeToString(sum[:8])
}

func formatSorted[T any](list []T) string {
	var texts []string
	for _, x := range list {
		texts = append(texts, fmt.Sprint(x))
	}
	slices.Sort(texts)
	return fmt.Sprintf("%q", slices.Compact(texts))
}

// Stanza converts a stanza of the configuration to the type of package leasequery.
func Stanza(r *config.Requestor) leasequery.Requestor {
	x := leasequery.Requestor{
		Name: r.Name, Prefixes: r.Prefixes, Names: r.Names, Sensitive: optionCodes(r.Sensitive),
		RelayData: relayDataMode(r.RelayData.Mode), RelayDataPlace: relayDataPlace(r.RelayData.Place), Relayed: r.Relayed == config.Allow,
		NoActive: r.Active == config.Refuse, ActiveSensitive: optionCodes(r.ActiveSensitive), Rate: r.Rate, Burst: r.Burst,
		MaxConnections: r.MaxConnections, MaxQueriesPerConnection: r.MaxQueriesPerConnection, MaxQueries: r.MaxQueries,
		MaxSubscriptions: r.MaxSubscriptions, SensitiveIPv4: optionCodesIPv4(r.SensitiveIPv4),
	}
	for _, t := range r.QueryTypeNumbers() {
		x.QueryTypes = append(x.QueryTypes, dhcpv6.QueryType(t))
	}
	if r.Restricted != nil {
		x.Restricted = &leasequery.Restriction{Links: r.Restricted.Links, RelayIDs: r.Restricted.RelayIDBytes(), Addresses: r.Restricted.Addresses}
	}
	return x
}
