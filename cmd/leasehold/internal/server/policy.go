package server

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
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

// RequestorPolicy is who may ask the node, and what. What the configuration says for all is in each stanza: so one change of
// the policy changes all that a requestor is shown.
func RequestorPolicy(cfg config.Config) (*leasequery.Policy, error) {
	return leasequery.NewPolicy(requestors(cfg))
}

func requestors(cfg config.Config) (list []leasequery.Requestor) {
	for i := range cfg.Requestors {
		r := RequestorStanza(&cfg.Requestors[i])
		r.Sensitive = append(r.Sensitive, optionCodes(cfg.Sensitive)...)
		r.ActiveSensitive = append(r.ActiveSensitive, optionCodes(cfg.Active.Sensitive)...)
		r.RelayData = cmp.Or(r.RelayData, relayDataMode(cfg.RelayData.Mode))
		r.RelayDataPlace = cmp.Or(r.RelayDataPlace, relayDataPlace(cfg.RelayData.Place))
		list = append(list, r)
	}
	return list
}

// policyDigest is equal on two nodes if a requestor that moves from one to the other may ask the same, and is shown the same. The order of
// requestors, and of what each has, does not matter.
func policyDigest(cfg config.Config) string {
	var texts []string
	for _, r := range requestors(cfg) {
		lists := []string{sorted(r.Prefixes), sorted(r.Names), sorted(r.QueryTypes), sorted(r.Sensitive), sorted(r.ActiveSensitive)}
		if x := r.Restricted; x != nil {
			lists = append(lists, sorted(x.Links), sorted(x.RelayIDs), sorted(x.Addresses))
		}
		r.Rate, r.Burst, r.MaxConnections, r.MaxQueriesPerConnection, r.MaxQueries, r.MaxSubscriptions = 0, 0, 0, 0, 0, 0 // machines differ
		r.Name, r.Prefixes, r.Names, r.QueryTypes, r.Sensitive, r.ActiveSensitive, r.Restricted = "", nil, nil, nil, nil, nil, nil
		texts = append(texts, fmt.Sprintf("%+v %q", r, lists))
	}
	sum := sha256.Sum256([]byte(sorted(texts)))
	return hex.EncodeToString(sum[:8])
}

func sorted[T any](list []T) string {
	var texts []string
	for _, x := range list {
		texts = append(texts, fmt.Sprint(x))
	}
	slices.Sort(texts)
	return fmt.Sprintf("%q", slices.Compact(texts))
}

// RequestorStanza is a stanza of the configuration as the policy takes it.
func RequestorStanza(r *config.Requestor) leasequery.Requestor {
	x := leasequery.Requestor{
		Name: r.Name, Prefixes: r.Prefixes, Names: r.Names, Sensitive: optionCodes(r.Sensitive),
		RelayData: relayDataMode(r.RelayData.Mode), RelayDataPlace: relayDataPlace(r.RelayData.Place), Relayed: r.Relayed == config.Allow,
		NoActive: r.Active == config.Refuse, ActiveSensitive: optionCodes(r.ActiveSensitive), Rate: r.Rate, Burst: r.Burst,
		MaxConnections: r.MaxConnections, MaxQueriesPerConnection: r.MaxQueriesPerConnection, MaxQueries: r.MaxQueries,
		MaxSubscriptions: r.MaxSubscriptions,
	}
	for _, t := range r.QueryTypeNumbers() {
		x.QueryTypes = append(x.QueryTypes, dhcpv6.QueryType(t))
	}
	if r.Restricted != nil {
		x.Restricted = &leasequery.Restriction{Links: r.Restricted.Links, RelayIDs: r.Restricted.RelayIDBytes(), Addresses: r.Restricted.Addresses}
	}
	return x
}
