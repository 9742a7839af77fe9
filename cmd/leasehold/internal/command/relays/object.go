package relays

import (
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Object is a relay as `leasehold relays --json` prints it.
type Object struct {
	Name             string          `json:"name"`
	Addresses        []string        `json:"addresses"`
	RelayID          string          `json:"relay_id,omitempty"`
	Configured       bool            `json:"configured"`
	Stranger         bool            `json:"stranger"`
	Leases           uint64          `json:"leases"`
	WithoutRelayData uint64          `json:"without_relay_data"` // counts the leases on the relay's links that lack relay data
	LeasesIPv4       uint64          `json:"leases_ipv4"`        // the part of Leases that is IPv4
	Trial            bool            `json:"trial,omitempty"`    // this address has sent only test queries, as from `leasehold query`
	Sources          []string        `json:"sources,omitempty"`
	Trouble          []string        `json:"trouble,omitempty"`   // the ids of the findings about this relay
	Queries          []QueryObject   `json:"queries"`             // the newest first
	Steps            []diagnose.Step `json:"steps,omitempty"`     // set only if the command names one relay
	Rehearsal        *diagnose.Step  `json:"rehearsal,omitempty"` // set only if the command names one relay
}

// QueryObject is a query of a relay, with its repeats.
type QueryObject struct {
	Time     int64  `json:"time"`  // of the newest repeat, in seconds since 1970
	First    int64  `json:"first"` // of the oldest repeat
	Count    uint64 `json:"count"`
	Node     string `json:"node"`
	From     string `json:"from"`
	Kind     string `json:"kind"` // bulk, subscription, udp or connection
	Type     string `json:"type"`
	Value    string `json:"value"`
	End      string `json:"end"` // complete, refused, limited, cut-off, handshake, running or unanswered
	Status   string `json:"status"`
	Reason   string `json:"reason,omitempty"`
	Leases   uint64 `json:"leases"`
	Complete bool   `json:"complete"`
	Partial  bool   `json:"partial,omitempty"` // from a node that is cut off; End is cut-off
	TookMS   int64  `json:"took_ms"`
	DelayMS  int64  `json:"delay_ms,omitempty"`
	Trial    bool   `json:"trial,omitempty"`
	IPv4     bool   `json:"ipv4,omitempty"`
}

func objectOf(r *adminv1.Relay) Object {
	o := Object{
		Name: r.GetName(), Addresses: r.GetAddresses(), RelayID: binding.FormatDUID(r.GetRelayId()), Configured: r.GetConfigured(), Stranger: r.GetStranger(),
		Leases: r.GetLeases(), WithoutRelayData: r.GetWithoutRelayData(), Sources: r.GetSources(), Queries: []QueryObject{},
		LeasesIPv4: r.GetLeasesIpv4(), Trial: r.GetTrial(),
	}
	for _, p := range r.GetProblems() {
		o.Trouble = append(o.Trouble, diagnose.RuleOf(p.GetKind()))
	}
	for _, q := range r.GetQueries() {
		o.Queries = append(o.Queries, QueryObject{
			Time: q.GetLastMs() / 1000, First: q.GetFirstMs() / 1000, Count: q.GetCount(), Node: q.GetNode(), From: q.GetFrom(),
			Kind: strings.ToLower(q.GetKind().String()), Type: q.GetType(), Value: q.GetValue(), End: strings.ReplaceAll(strings.ToLower(q.GetEnd().String()), "_", "-"),
			Status: q.GetStatus(), Reason: q.GetReason(), Leases: q.GetLeases(), Complete: q.GetEnd() == adminv1.RelayQuery_COMPLETE,
			TookMS: q.GetTookUs() / 1000, DelayMS: q.GetDelayMs(), Trial: q.GetTrial(), IPv4: q.GetIpv4(), Partial: diagnose.IsPartial(q),
		})
	}
	return o
}
