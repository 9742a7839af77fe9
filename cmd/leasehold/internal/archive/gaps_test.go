package archive

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const three, four = "192.0.2.3", "192.0.2.4"

// newSeeingRecorder is newRecorder for a cluster that proves single leases.
func newSeeingRecorder(t *testing.T) *recorder {
	r := newRecorder(t)
	r.seeing = maps.Clone(r.proving)
	return r
}

// stayAway lets the only agent of the source "kea" be away until a second. Its next proof comes with the next call of runTo.
func (r *recorder) stayAway(second int64) {
	delete(r.proving, "kea")
	delete(r.seeing, "kea")
	r.runTo(second)
	r.proving["kea"], r.seeing["kea"] = 4, 4
}

// late sends an event that has the fields seen_ms and until_ms, given in seconds; 0 leaves one out.
func (r *recorder) late(kind adminv1.LeaseEvent_Kind, reason, address, client string, seen, until int64) {
	e := r.event(kind, address, client)
	if e.Reason = reason; seen != 0 {
		e.SeenMs = t0 + seen*1000
	}
	if until != 0 {
		e.UntilMs = t0 + until*1000
	}
	r.send(e)
}

// transaction returns an event whose client's last transaction was in a second.
func (r *recorder) transaction(kind adminv1.LeaseEvent_Kind, address, client string, second int64) *adminv1.LeaseEvent {
	e := r.event(kind, address, client)
	e.LastTransactionMs = t0 + second*1000
	return e
}

func (r *recorder) wantLeads(text string, second int64, want ...string) {
	r.t.Helper()
	at := time.UnixMilli(t0 + second*1000)
	a, err := Ask(r.t.Context(), r.open(), text, at, at)
	errtest.Must(r.t, err)
	var got []string
	for _, h := range a.Leads {
		got = append(got, h.Port)
	}
	if a.Verdict != NotRecorded || len(a.Holders) > 0 || a.UnknownText || !slices.Equal(got, want) {
		r.t.Errorf("%s at %d: %s with the leads %q, want the leads %q", text, second, brief(a.Answer, nil), got, want)
	}
}

func TestLeaseIsProvenAcrossAGap(t *testing.T) {
	r := newSeeingRecorder(t)
	for i, address := range []string{one, two, three} {
		r.at(10, begins, address, []string{"stays", "renews", "leaves"}[i])
	}
	r.runTo(20)
	r.stayAway(60)
	r.wantLeads(one, 40, "stays")
	r.restart()
	r.late(adminv1.LeaseEvent_UNSEEN, leaseevent.Renewed, two, "renews", 20, 40)
	r.late(ends, "reassigned", three, "leaves", 20, 0)
	r.send(r.transaction(begins, three, "comes", 45))
	r.runTo(70)
	r.want(one, answers{15: "held stays", 20: "held stays *", 40: "held stays *", 65: "held stays"})
	r.want(two, answers{18: "held renews *", 30: NotRecorded, 50: "held renews *"})
	r.want(three, answers{18: "held leaves *", 30: NotRecorded, 50: "held comes *"})
	r.want(free, answers{15: Nobody, 40: NotRecorded, 65: Nobody})
	r.wantLeads(three, 30, "leaves", "comes")
	r.wantLeads("comes", 30, "comes")
	r.wantLeads(free, 30)
	from, until := time.UnixMilli(t0+15_000), time.UnixMilli(t0+65_000)
	for client, want := range map[string]string{"stays": "held stays *", "renews": "not-recorded renews"} {
		if got := brief(r.open().Client(t.Context(), client, from, until)); got != want {
			t.Errorf("the span of %s: %s, want %s", client, got, want)
		}
	}
}

// A lease runs out while the partner is not seen, and its client gets it again two seconds later.
func TestShortPauseOfAClientIsNotProven(t *testing.T) {
	r := newSeeingRecorder(t)
	r.at(10, begins, one, "ann")
	r.runTo(20)
	delete(r.proving, "kea")
	r.runTo(30)
	r.late(adminv1.LeaseEvent_UNSEEN, leaseevent.Overdue, one, "ann", 30, 0)
	r.runTo(32)
	r.late(adminv1.LeaseEvent_DOUBT, leaseevent.Settled, one, "ann", 0, 32)
	r.runTo(60)
	r.want(one, answers{29: "held ann *", 31: NotRecorded, 33: "held ann *"})
}

func TestLeaseIsProvenWithoutThePartner(t *testing.T) {
	r := newSeeingRecorder(t)
	for _, address := range []string{one, two, three, four} {
		r.at(10, begins, address, "ann")
	}
	r.runTo(20)
	delete(r.proving, "kea")
	r.runTo(30)
	r.late(adminv1.LeaseEvent_UNSEEN, leaseevent.Deleted, two, "ann", 30, 110)
	r.late(adminv1.LeaseEvent_UNSEEN, leaseevent.Overdue, three, "ann", 30, 0)
	r.late(adminv1.LeaseEvent_UNSEEN, leaseevent.Deleted, three, "ann", 30, 35) // a second reason does not shorten the first
	r.runTo(50)
	r.late(adminv1.LeaseEvent_DOUBT, leaseevent.Settled, three, "ann", 0, 50)
	r.runTo(60)
	r.want(one, answers{40: "held ann *"})
	r.want(two, answers{25: "held ann *", 40: NotRecorded, 55: NotRecorded})
	r.want(three, answers{25: "held ann *", 40: NotRecorded, 55: "held ann *"})
	r.want(free, answers{40: NotRecorded})

	// The partner returns. It has given an address away while the two were apart.
	r.send(r.event(ends, four, "ann"), r.transaction(begins, four, "bob", 45))
	r.runTo(70)
	r.want(four, answers{15: "held ann", 40: NotRecorded, 46: "held bob ? *", 55: "held bob *"})
}

func TestPartnerBringsAReleasedLeaseBack(t *testing.T) {
	r := newSeeingRecorder(t)
	r.runTo(5)
	delete(r.proving, "kea")
	e := r.at(10, begins, one, "ann")
	r.at(10, begins, two, "bob")
	r.at(20, ends, one, "ann")
	r.at(20, ends, two, "bob")
	r.runTo(40)
	r.send(e, r.transaction(begins, two, "bob", 20)) // he had renewed just before the release
	r.runTo(60)
	r.want(two, answers{15: "held bob *", 30: NotRecorded})
	r.want(one, answers{15: "held ann *", 30: NotRecorded, 50: NotRecorded})

	r.proving["kea"] = 4
	r.runTo(112)
	end := r.event(ends, one, "ann")
	end.ExpiresMs = e.GetExpiresMs()
	r.send(end)
	r.runTo(130)
	var verdicts []string
	for ms := int64(112_000); ms < 120_000; ms += 100 { // the old lease is at most a lead, also just after its end
		at := time.UnixMilli(t0 + ms)
		a, err := r.open().Address(t.Context(), prefixOf(one), at, at)
		if verdicts = append(verdicts, a.Verdict); err != nil || len(a.Near)+len(a.Holders) > 0 {
			t.Fatalf("at %d ms: %+v, %v", ms, a, err)
		}
	}
	if got := slices.Compact(verdicts); !slices.Equal(got, []string{NotRecorded, Nobody}) {
		t.Errorf("after its end: %v", got)
	}
}

func TestLeaseThatWasGivenBackIsNoConflict(t *testing.T) {
	for how, want := range map[string]string{"released": "held bob", "deleted at one server": "held bob", "reassigned": NotRecorded} {
		r := newSeeingRecorder(t)
		stale := r.at(10, begins, one, "ann")
		r.runTo(20)
		if how == "deleted at one server" {
			r.late(adminv1.LeaseEvent_UNSEEN, leaseevent.Deleted, one, "ann", 20, 110)
			how = "reassigned"
		}
		r.late(ends, how, one, "ann", 0, 0)
		r.at(30, begins, one, "bob")
		stale.Kind, stale.Reason = adminv1.LeaseEvent_DOUBT, leaseevent.Conflict
		r.send(stale)
		r.runTo(60)
		r.want(one, answers{50: want})
	}
}

func TestLeaseIsProvenAcrossMissedEvents(t *testing.T) {
	r := newSeeingRecorder(t)
	for _, address := range []string{one, two, three} {
		r.at(10, begins, address, "ann")
	}
	r.runTo(20)
	r.stayAway(30)
	r.now += 30_000
	r.sendState(r.transaction(begins, one, "ann", 10), r.transaction(begins, two, "ann", 45))
	r.runTo(70)
	r.want(one, answers{25: "held ann *", 40: "held ann *"})
	r.want(two, answers{25: NotRecorded, 40: NotRecorded, 50: "held ann *"})
	r.want(three, answers{15: "held ann", 25: NotRecorded, 40: NotRecorded, 65: Nobody})
}

func TestLeaseOfAnOldBackupIsNoHolder(t *testing.T) {
	r := newSeeingRecorder(t)
	left := r.at(10, begins, one, "ann")
	r.at(20, ends, one, "ann")
	r.runTo(30)
	r.now += 10_000
	r.sendState(left)
	r.runTo(60)
	r.want(one, answers{15: "held ann", 29: NotRecorded, 35: NotRecorded, 50: NotRecorded})
}

func TestRenewalAtTheStartOfAGapIsUnseen(t *testing.T) {
	r := newSeeingRecorder(t)
	r.at(10, begins, one, "ann")
	r.runTo(20)
	r.stayAway(40)
	r.late(adminv1.LeaseEvent_UNSEEN, leaseevent.Renewed, one, "ann", 20, 22)
	r.runTo(50)
	r.want(one, answers{19: "held ann *", 21: NotRecorded, 23: "held ann *"})
}

func TestDeletionOutlastsMissedEvents(t *testing.T) {
	r := newSeeingRecorder(t)
	r.at(10, begins, one, "ann")
	r.runTo(20)
	r.late(adminv1.LeaseEvent_UNSEEN, leaseevent.Deleted, one, "ann", 20, 110)
	r.runTo(50)
	r.sendState(r.transaction(begins, one, "ann", 10))
	r.runTo(60)
	r.want(one, answers{15: "held ann", 30: NotRecorded})
}

// A cluster that does not prove single leases has not said which of them changed in its gaps.
func TestGapOfAnOlderClusterIsNotBridged(t *testing.T) {
	r := newRecorder(t)
	r.at(10, begins, one, "ann")
	r.runTo(20)
	r.seeing = map[string]uint32{}
	r.stayAway(40)
	r.runTo(50)
	r.want(one, answers{15: "held ann", 30: NotRecorded, 45: "held ann"})
}

func TestSourceMattersOnlyInItsScope(t *testing.T) {
	r := newSeeingRecorder(t)
	setScopes := func(other ...[]byte) {
		pool := [][]byte{{192, 0, 2, 0}, {192, 0, 2, 127}}
		errtest.Must(t, r.write(&adminv1.FollowResponse{Pools: &adminv1.Pools{TimeMs: r.now, Bounds: pool,
			Scopes: []*adminv1.Scope{{Source: "kea", Bounds: pool}, {Source: "other", Bounds: other}}}}))
	}
	r.proving["other"] = 4
	r.runTo(5)
	delete(r.proving, "other")
	r.runTo(20)
	setScopes([]byte{192, 0, 2, 200}, []byte{192, 0, 2, 209})
	r.runTo(40)
	r.restart()
	setScopes([]byte{0, 0, 0, 0}, []byte{255, 255, 255, 255})
	r.runTo(60)
	r.want(free, answers{15: NotRecorded, 30: Nobody, 50: NotRecorded})
}

func TestLineThatBecomesKnownNeedsNoRow(t *testing.T) {
	r := newSeeingRecorder(t)
	r.runTo(10)
	for _, address := range []string{one, two} {
		e := r.event(begins, address, "ann")
		e.Lease.Port = nil
		r.send(e)
	}
	r.late(moves, leaseevent.KnownLine, one, "ann", 0, 0)
	r.runTo(30)
	r.late(moves, leaseevent.KnownLine, two, "ann", 0, 0) // with a renewal: the client may have been elsewhere before
	r.runTo(40)
	r.want(one, answers{11: "held ann ?", 20: "held ann"})
	r.want(two, answers{20: "held ", 35: "held ann"})
}

func TestMoveInAGapIsDatedByItsTransaction(t *testing.T) {
	r := newSeeingRecorder(t)
	r.at(10, begins, one, "ann")
	r.runTo(20)
	r.stayAway(60)
	r.late(adminv1.LeaseEvent_UNSEEN, leaseevent.Renewed, one, "ann", 20, 40)
	e := r.transaction(moves, one, "moved", 40)
	e.Reason, e.SeenMs = leaseevent.NewLine, t0+20_000
	r.send(e)
	r.runTo(70)
	r.want(one, answers{30: NotRecorded, 50: "held moved *"})
}
