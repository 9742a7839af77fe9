package relays

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/renewals"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// largest returns the largest policy, and a memory in which as many relays as possible are refused, each with so many queries.
func largest(queries int, now time.Time) (*roster, queryRecords) {
	var p config.Policy
	var m queryRecords
	for i := range 30000 {
		address := fmt.Sprintf("2001:db8::%x", i+1)
		p.Relays = append(p.Relays, config.Relay{Name: fmt.Sprint("bng-", i), Addresses: []string{address}})
		if i < querylog.MaxRequestors {
			q := &adminv1.RelayQuery{From: address, Kind: adminv1.RelayQuery_BULK, Type: diagnose.ByRemoteID, Value: strings.Repeat("ab:", 130),
				End: adminv1.RelayQuery_REFUSED, Reason: strings.Repeat("x", 200), LastMs: now.UnixMilli()}
			m.requestors = append(m.requestors, &adminv1.Requestor{Address: address, Allowed: true, Queries: slices.Repeat([]*adminv1.RelayQuery{q}, queries)})
		}
	}
	return newRoster(p, &leasequery.Policy{}, true), m
}

func TestMessagesStaySmallWithTheLargestPolicy(t *testing.T) {
	now := time.Now()
	r, m := largest(maxQueries+2, now)
	j := joinRelays(r, m, nil, now)
	report := j.report()
	if size := proto.Size(report); size > 64<<10 || report.GetNeverAsked() != 30000-querylog.MaxRequestors || len(report.GetTroubled()) != maxListed {
		t.Errorf("the report has %d octets, %d relays that never asked and %d in trouble", size, report.GetNeverAsked(), len(report.GetTroubled()))
	}
	if value := report.GetTroubled()[0].GetProblems()[0].GetQuery().GetValue(); value != "" {
		t.Errorf("the report has a customer's value: %s", value)
	}
	all := j.list("")
	if size := proto.Size(&adminv1.ListRelaysResponse{Relays: all[:perMessage]}); size > 3<<20 || len(all) != 30000 {
		t.Errorf("%d relays, the first message of %d octets", len(all), size)
	}
}

func BenchmarkReport(b *testing.B) {
	now := time.Now()
	r, m := largest(3, now)
	for b.Loop() {
		joinRelays(r, m, nil, now).report()
	}
}

// BenchmarkCensus counts a million leases on 10,000 links, behind a hundred relays. Its references are the walk alone, and the census of a source
// whose renewals cannot be followed.
func BenchmarkCensus(b *testing.B) {
	const links, now = 10_000, 1_000_000
	s := store.New()
	s.SetLevel(fsm.MaxLevel)
	s.BeginStatement(1, now, "kea", store.Statement{Epoch: ingestv1.AgentEpoch(1 << 16), Agent: "kea"})
	for n := range links {
		link := [16]byte{0x20, 1, 0xd, 0xb8, byte(n >> 8), byte(n), 15: 1}
		chain := binding.AppendChain(nil, netip.Addr{}, []binding.Level{{
			Link: netip.AddrFrom16(link), Peer: netip.MustParseAddr("fe80::1"), Options: []byte{0, 53, 0, 3, 0, 2, byte(n % 100)},
		}})
		changes := make([]binding.Change, 100)
		for i := range changes {
			a := link
			a[14] = byte(1 + i)
			changes[i] = binding.Change{Event: binding.Upsert, Binding: binding.Binding{
				Prefix: netip.PrefixFrom(netip.AddrFrom16(a), 128), DUID: a[:], Valid: 3600, LastTransaction: now, Chain: chain,
			}}
		}
		s.Apply(store.Batch{Index: uint64(n + 2), Clock: now, Source: "kea", Changes: changes})
	}
	unproven := s.View()
	defer unproven.Release()
	s.Complete(links+2, now, []proof.Record{{Source: 1, Agent: "kea", Complete: now}})
	proven := s.View()
	defer proven.Release()
	b.Run("walk", func(b *testing.B) {
		var c binding.Client
		for b.Loop() {
			for cursor := proven.Walk(binding.Query{}); cursor.Next(&c); {
			}
		}
	})
	for i, view := range []*store.View{unproven, proven} {
		b.Run([]string{"census", "census with renewals"}[i], func(b *testing.B) {
			tracker := new(renewals.Tracker)
			for b.Loop() {
				if c := takeCensus(b.Context(), newRenewalCount(view, tracker)); c.leases != 1e6 || len(c.byRelayID) != 100 {
					b.Fatalf("%d leases, %d relay-ids", c.leases, len(c.byRelayID))
				}
			}
		})
	}
}

func TestPrefixOfNamedRelaysIsNoSilentRelay(t *testing.T) {
	p := config.Policy{Relays: []config.Relay{{Name: config.InitEntryName, Addresses: []string{"3fff::/48"}}, {Name: "bng", Addresses: []string{"3fff::1"}}}}
	m := queryRecords{requestors: []*adminv1.Requestor{{Address: "3fff::1", Allowed: true, Queries: []*adminv1.RelayQuery{{}}}}}
	if j := joinRelays(newRoster(p, &leasequery.Policy{}, true), m, nil, time.Now()); len(j.list("")) != 1 || j.report().GetNeverAsked() != 0 {
		t.Errorf("want only the relay that has a name: %v", j.list(""))
	}
}

func TestUnusedPrefixIsNoRelay(t *testing.T) {
	r := newRoster(config.Policy{Relays: []config.Relay{{Name: config.InitEntryName, Addresses: []string{"3fff::/48"}}, {Name: "router", Addresses: []string{"2001:db8::7"}}}}, &leasequery.Policy{}, true)
	m := queryRecords{requestors: []*adminv1.Requestor{{Address: "2001:db8::7", Allowed: true, Queries: []*adminv1.RelayQuery{{}}}}}
	j := joinRelays(r, m, nil, time.Now())
	if report := j.report(); len(j.list("")) != 1 || report.GetRelays() != 1 || report.GetNeverAsked() != 0 || len(j.list(config.InitEntryName)) != 1 {
		t.Errorf("want only the router, unless the entry is asked for by its name: %v, %v", j.list(""), report)
	}
}
