package rules_test

import (
	"bytes"
	"cmp"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
	"github.com/leasehold/leasehold/internal/proof"
)

// The rows in this file follow docs/internals/lease-ends.md. TestWhatAMissingLeaseMeans has those about resyncs.

var (
	ownServer     = storetest.Reporter{Source: "x", Statement: storetest.Run("a", 1)}
	partnerServer = storetest.Reporter{Source: "x", Statement: storetest.Run("b", 2)}
	otherSource   = storetest.Reporter{Source: "y", Statement: storetest.Run("c", 3)}
)

// oneLease is a store with the lease that a decision is about.
type oneLease struct {
	*storetest.Driver
	grant binding.Change
}

// newOneLease makes a prefix of 20 s, which nobody has reported yet.
func newOneLease() oneLease {
	s := &storetest.Driver{Store: store.New(), Now: 1_800_000_000_000}
	s.SetLevel(level.Max)
	grant := storetest.Grant6(1, s.Now)
	grant.Binding.IAID = 1
	return oneLease{s, grant}
}

// decide passes the lease to a decision, which must change nothing.
func (s oneLease) decide(t *testing.T, decision func(*rules.Rules, *table.Stored)) {
	t.Helper()
	s.Advance(0, s.Now)
	before := s.Written(t)
	a := record.AddressOf(s.grant.Binding.Key())
	stored, found := storetest.Table(s.Store).FindAddress(&a)
	if !found || stored.Entry.Ended() {
		t.Fatal("the lease has ended before the decision")
	}
	decision(storetest.Rules(s.Store), &stored)
	s.Advance(0, s.Now) // or the store would give the same view again
	if !bytes.Equal(s.Written(t), before) {
		t.Error("the decision has changed the store")
	}
}

func TestJudgeReportedEnd(t *testing.T) {
	older := func(b *binding.Binding) { b.LastTransaction -= 10_000 }
	newer := func(b *binding.Binding) { b.LastTransaction += 10_000 }
	atExpiry := func(b *binding.Binding) { b.LastTransaction += 20_000 }
	noClient := func(b *binding.Binding) { b.DUID = nil }
	for name, tc := range map[string]struct {
		ipv4   bool
		single bool // whether the lease's server has no partner
		by     storetest.Reporter
		reason binding.State          // 0: released
		edit   func(*binding.Binding) // nil: the end has the client and the time of the lease
		want   rules.ReportedEnd
	}{
		"released":                  {by: ownServer, want: rules.EndIsTransaction},
		"declined":                  {by: ownServer, reason: binding.Declined, want: rules.EndIsTransaction},
		"deleted":                   {by: ownServer, reason: binding.Deleted, want: rules.EndIsDeletion},
		"expired":                   {by: ownServer, reason: binding.Expired, edit: atExpiry, want: rules.EndIsExpiry},
		"an older version expired":  {by: ownServer, reason: binding.Expired, edit: newer, want: rules.EndIsTooOld},
		"older, at a single server": {single: true, by: ownServer, edit: older, want: rules.EndIsTransaction},
		"older, in a pair":          {by: ownServer, edit: older, want: rules.EndIsTransaction},

		"released at the partner": {by: partnerServer, want: rules.EndIsTransaction},
		"deleted at the partner":  {by: partnerServer, reason: binding.Deleted, want: rules.EndIsDeletion},
		"older, at the partner":   {by: partnerServer, edit: older, want: rules.EndIsTooOld},

		"newer, at another source":  {by: otherSource, edit: newer, want: rules.EndIsTransaction},
		"as old, at another source": {by: otherSource, want: rules.EndIsTransaction},
		"older, at another source":  {by: otherSource, edit: older, want: rules.EndIsTooOld},
		"expired at another source": {by: otherSource, reason: binding.Expired, edit: atExpiry, want: rules.EndIsTooOld},

		"another client": {by: ownServer, edit: func(b *binding.Binding) { b.DUID = []byte("other") }, want: rules.EndIsForOtherLease},
		"another IAID":   {by: ownServer, edit: func(b *binding.Binding) { b.IAID++ }, want: rules.EndIsForOtherLease},

		"no client, another source":       {by: otherSource, edit: noClient, want: rules.EndIsTransaction},
		"IPv4, no client":                 {ipv4: true, by: ownServer, edit: noClient, want: rules.EndIsTransaction},
		"IPv4, no client, another source": {ipv4: true, by: otherSource, edit: noClient, want: rules.EndIsForOtherLease},
	} {
		t.Run(name, func(t *testing.T) {
			s := newOneLease()
			resync := s.State6
			if tc.ipv4 {
				s.grant, resync = storetest.Host4(storetest.PairAddress, 1, s.Now), s.State
			}
			resync("x", ownServer.Statement)
			resync("y", otherSource.Statement)
			if !tc.single {
				resync("x", partnerServer.Statement)
			}
			s.Send("x", ownServer.Epoch, s.grant)
			end := s.EndOf(s.grant, cmp.Or(tc.reason, binding.Released))
			if tc.edit != nil {
				tc.edit(&end.Binding)
			}
			s.Now += 20_000
			sources := storetest.Sources(s.Store)
			by := sources.ReporterOf(sources.ByName[tc.by.Source], tc.by.Epoch)
			s.decide(t, func(r *rules.Rules, stored *table.Stored) {
				if got := r.JudgeReportedEnd(&by, &end, stored); got != tc.want {
					t.Errorf("decision %d, want %d", got, tc.want)
				}
			})
		})
	}
}

func TestJudgeDue(t *testing.T) {
	type steps = []func(oneLease)
	wait := func(d time.Duration) func(oneLease) { return func(s oneLease) { s.Now = s.Now.Add(d) } }
	grace := func(d time.Duration) func(oneLease) { return func(s oneLease) { s.SetGrace(0, s.Now, d) } }
	looks := func(s oneLease) { s.Looked("x", "a", proof.None) }
	leavesOut := func(s oneLease) { s.Looked("x", "a", proof.None, s.grant.Binding.Prefix) }
	partnerLooks := func(s oneLease) { s.Looked("x", "b", proof.Updated) }
	pushed := func(s oneLease) { s.Send("x", 0, s.grant) }
	listedBy := func(r storetest.Reporter) func(oneLease) {
		return func(s oneLease) {
			s.State6(r.Source, r.Statement, s.grant)
			s.Looked(r.Source, r.Agent, proof.None)
		}
	}
	otherLooks := func(s oneLease) { s.Looked("y", "c", proof.None) }
	pair := func(s oneLease) {
		s.State6("x", ownServer.Statement)
		s.State6("x", partnerServer.Statement)
		s.LookAfter(0, "a", "b")
		s.Send("x", ownServer.Epoch, s.grant)
	}
	partnerHasIt := func(s oneLease) { s.Send("x", partnerServer.Epoch, s.grant) }
	partnerWatches := func(s oneLease) {
		for range 30 {
			s.Now += 1000
			partnerLooks(s)
		}
	}
	deleted := func(s oneLease) { s.Send("x", ownServer.Epoch, s.EndOf(s.grant, binding.Deleted)) }
	dataLost := func(s oneLease) { s.State6("x", storetest.Run("a", 4)) }
	retired := func(s oneLease) { s.Forget(0, s.Now, "x", store.Forget{Keep: true}) }
	gets := func(client int, iaid uint32, p netip.Prefix) func(oneLease) {
		return func(s oneLease) {
			c := storetest.Grant6(client, s.Now)
			c.Binding.IAID, c.Binding.Prefix = iaid, p
			s.State6("y", otherSource.Statement, c)
		}
	}
	listed, soon, runsOut := listedBy(ownServer), wait(10*time.Second), wait(25*time.Second)
	wider, next := netip.PrefixFrom(storetest.Delegated(0).Addr(), 48), storetest.Delegated(2)

	for name, tc := range map[string]struct {
		steps steps
		want  rules.DueLease
	}{
		"pushed without an agent":     {steps: steps{pushed, runsOut}, want: rules.DueExpired},
		"its agent is away":           {steps: steps{listed, runsOut}, want: rules.DueOverdue},
		"its agent has looked since":  {steps: steps{listed, runsOut, looks}, want: rules.DueExpired},
		"its agent has left it out":   {steps: steps{listed, runsOut, leavesOut}, want: rules.DueOverdue},
		"its server is gone for good": {steps: steps{listed, runsOut, retired}, want: rules.DueExpired},

		"within the grace time": {steps: steps{listed, wait(24 * time.Hour)}, want: rules.DueOverdue},
		"after the grace time":  {steps: steps{listed, runsOut, wait(24 * time.Hour)}, want: rules.DueExpired},
		"no grace time":         {steps: steps{listed, grace(0), runsOut}, want: rules.DueExpired},

		"lost by its server":  {steps: steps{listed, runsOut, dataLost, looks}, want: rules.DueOverdue},
		"lost a lifetime ago": {steps: steps{listed, runsOut, dataLost, runsOut, looks}, want: rules.DueExpired},

		"one of two sources has looked": {steps: steps{listed, listedBy(otherSource), runsOut, otherLooks}, want: rules.DueOverdue},
		"both sources have looked":      {steps: steps{listed, listedBy(otherSource), runsOut, otherLooks, looks}, want: rules.DueExpired},
		"the partner has it, and looks": {steps: steps{pair, partnerHasIt, partnerWatches}, want: rules.DueExpired},
		"the partner lacks it":          {steps: steps{pair, partnerWatches}, want: rules.DueOverdue},

		"another client gets an overlap": {steps: steps{listed, soon, gets(2, 1, wider), runsOut}, want: rules.DueSuperseded},
		"its IAID gets another lease":    {steps: steps{listed, soon, gets(1, 1, next), runsOut, otherLooks}, want: rules.DueSuperseded},
		"its renewal may still come":     {steps: steps{listed, soon, gets(1, 1, next), runsOut}, want: rules.DueOverdue},
		"another IAID gets a lease":      {steps: steps{listed, soon, gets(1, 2, next), runsOut, otherLooks}, want: rules.DueOverdue},

		"deleted before the partner's look": {steps: steps{pair, soon, deleted}, want: rules.DueAwaitsPartner},
		"deleted, and the partner lacks it": {steps: steps{pair, soon, deleted, wait(5 * time.Second), partnerLooks}, want: rules.DueDeleted},
	} {
		t.Run(name, func(t *testing.T) {
			s := newOneLease()
			for _, step := range tc.steps {
				step(s)
			}
			s.decide(t, func(r *rules.Rules, stored *table.Stored) {
				if got := r.JudgeDue(stored); got != tc.want {
					t.Errorf("decision %d, want %d", got, tc.want)
				}
			})
		})
	}
}

// Server a restarts after a release, and its agent repeats that. The client has got the lease again from b, or a has had that lease unseen.
func TestRepeatedReleaseSparesThePartnersNextLease(t *testing.T) {
	for later, want := range map[binding.Time]uint64{0: 0, 1000: 1, 4000: 1, 9000: 1} {
		s, _, b := storetest.NewPair()
		s.SetLevel(level.Max)
		released := storetest.Grant6(1, s.Now)
		s.Now += later
		s.Send("x", b.Epoch, storetest.Grant6(1, s.Now))
		s.Now += 20_000
		release := s.EndOf(released, binding.Released)
		release.Binding.LastTransaction = released.Binding.LastTransaction + 5000 // as Kea's agent dates it
		s.State6("x", storetest.Run("a", 3), release)
		s.WantLeases(t, fmt.Sprintf("granted %d ms after the released lease", later), want)
	}
}

// A single server lists a released lease after its agent's restart. Only within the second of that lease can the client have got it again.
func TestClientReturnsWhileTheAgentRestarts(t *testing.T) {
	for _, reason := range []binding.State{binding.Released, binding.Deleted} {
		for later, want := range map[binding.Time]uint64{900: 1, 3000: 0} {
			s := newOneLease()
			s.State6("x", ownServer.Statement, s.grant)
			s.Now += later
			release := s.EndOf(s.grant, reason)
			release.Binding.LastTransaction = s.Now
			s.Send("x", ownServer.Epoch, release)
			s.Now += 5000
			s.State6("x", storetest.Run("a", 2), s.grant)
			s.WantLeases(t, fmt.Sprintf("%v after %d ms", reason, later), want)
		}
	}
}
