package archive

import (
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/leaseevent"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const one, two, free = "192.0.2.1", "192.0.2.2", "192.0.2.99"

func TestAddressChangesHands(t *testing.T) {
	r := newRecorder(t)
	r.at(10, begins, one, "ann")
	r.at(10, begins, "2001:db8:0:100::/56", "ann")
	r.at(20, ends, one, "ann")
	r.at(21, begins, one, "bob")
	r.restart()
	r.runTo(30)
	e := r.event(moves, one, "moved")
	e.Reason = "line"
	r.send(e)
	r.at(40, ends, one, "moved")
	r.runTo(50)
	r.want(one, answers{-9: NotRecorded, 6: Nobody, 15: "held ann", 20: "held ann bob ?", 22: "held ann bob ?", 25: "held bob", 30: "held bob moved", 35: "held moved",
		41: "nobody ?", 45: Nobody, 49: NotRecorded, 99: NotRecorded})
	r.want("2001:db8:0:1ff::7", answers{15: "held ann"})
	r.want("2001:db8:0:100::/56", answers{6: Nobody, 15: "held ann"})
	r.want("2001:db8::/48", answers{15: NotRecorded})
	r.want("192.0.2.200", answers{15: NotRecorded}) // in no pool
	ended := time.UnixMilli(t0 + 41_000)
	if a, err := r.open().Address(t.Context(), prefixOf(one), ended, ended); !strings.HasPrefix(a.Summary(), "nobody had it, or ") {
		t.Errorf("a second after the end: %q, %v; want the last holder in it", a.Summary(), err)
	}
	from := time.UnixMilli(t0 + 6000)
	for text, want := range map[string]string{"ann": "held ann ann", "62:6f:62": "held bob", "an": Nobody} {
		if got := brief(r.open().Client(t.Context(), text, from, time.Time{})); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

// The server writes 10 for a lease that it grants at 10.9, and the client uses it until 110.9.
func TestFirstAndLastSecondAreHeld(t *testing.T) {
	for _, skew := range []int64{-20, 0, 20} {
		r := newRecorder(t)
		r.runTo(10)
		e := r.event(begins, one, "ann")
		e.LastTransactionMs, e.ExpiresMs = e.GetLastTransactionMs()+skew, e.GetExpiresMs()+skew
		r.runTo(11)
		r.send(e)
		r.runTo(112)
		e.Kind = ends
		r.send(e)
		r.runTo(120)
		r.want(one, answers{9: "nobody ?", 10: "held ann ?", 110: "held ann ?", 111: "nobody ?"})
	}
}

func TestNobodyBetweenTwoClients(t *testing.T) {
	r := newRecorder(t)
	r.at(10, begins, one, "ann")
	r.at(20, ends, one, "ann")
	r.at(24, begins, one, "bob")
	r.runTo(30)
	at := time.UnixMilli(t0 + 22_000)
	if a, err := r.open().Address(t.Context(), prefixOf(one), at, at); brief(a, err) != "nobody ?" || len(a.Near) != 2 {
		t.Errorf("%+v, %v; want an uncertain nobody that names both", a, err)
	}
}

func TestOpenSpanEndsNow(t *testing.T) {
	r := newRecorder(t)
	want := func(archive string, from time.Time, want string) {
		t.Helper()
		address, client := brief(r.open().Address(t.Context(), prefixOf(free), from, time.Time{})), brief(r.open().Client(t.Context(), "eve", from, time.Time{}))
		if address != want || client != want {
			t.Errorf("an archive that %s: %s and %s, want %s", archive, address, client, want)
		}
	}
	r.runTo(30)
	want("runs", time.UnixMilli(t0+10_000), Nobody)
	r.now += 60_000
	want("has stopped", time.UnixMilli(t0+10_000), NotRecorded)
	r.path += ".new"
	r.restart()
	want("has never reached a node", time.Time{}, NotRecorded)
}

func TestGapOfTwoSourcesIsListedOnce(t *testing.T) {
	r := newRecorder(t)
	r.proving["other"] = 4
	r.runTo(30)
	at := time.UnixMilli(r.now)
	if a, err := r.open().Address(t.Context(), prefixOf(free), at, at); len(a.Gaps) != 2 {
		t.Errorf("%v, %v; want the end of the file, and one gap for the proofs that are still to come", a.Gaps, err)
	}
}

func TestQuickRestartOfAnAgentIsAGap(t *testing.T) {
	r := newRecorder(t)
	r.runTo(20)
	r.now += 1000
	r.send(&adminv1.LeaseEvent{Kind: adminv1.LeaseEvent_PROOF, Reason: leaseevent.Interrupted, Proof: &adminv1.SourceProof{Source: "kea", IpVersion: 4}})
	r.runTo(40)
	r.want(free, answers{15: Nobody, 20: NotRecorded, 30: Nobody})
}

func TestNoAnswerWithoutProof(t *testing.T) {
	for silent, holder := range map[string]string{"kea": NotRecorded, "other": "held ann"} {
		r := newRecorder(t)
		r.proving["other"] = 4
		r.at(10, begins, one, "ann")
		r.runTo(20)
		delete(r.proving, silent)
		r.runTo(90)
		r.want(free, answers{15: Nobody, 30: NotRecorded})
		if got := r.describeUnprovenSource(); !strings.Contains(got, silent) {
			t.Errorf("the report says %q of the silent source %s", got, silent)
		}
		r.restart()
		r.proving[silent] = 4
		r.runTo(100)
		r.want(one, answers{15: "held ann", 30: holder, 95: "held ann"})
		r.want(free, answers{15: Nobody, 30: NotRecorded, 95: Nobody})
	}
}

// The client may have left long before its lease ran out. So no answer may name it as near the end of its row.
func TestDoubtLastsAsLongAsItsRow(t *testing.T) {
	r := newRecorder(t)
	e := r.at(10, begins, one, "ann")
	r.runTo(20)
	e.Kind, e.Reason = adminv1.LeaseEvent_DOUBT, leaseevent.Missing
	r.send(e)
	r.runTo(112)
	e.Kind, e.Reason = ends, "expired"
	r.send(e)
	r.runTo(120)
	r.want(one, answers{112: NotRecorded, 113: NotRecorded, 114: Nobody})
}

func TestDoubtCostsOneAddress(t *testing.T) {
	for reason, before := range map[string]string{leaseevent.Missing: "held ann", leaseevent.Conflict: NotRecorded} {
		r := newRecorder(t)
		e := r.at(10, begins, one, "ann")
		r.at(20, begins, two, "bob")
		e.Kind, e.Reason = adminv1.LeaseEvent_DOUBT, reason
		r.send(e)
		r.at(110, ends, one, "ann")
		r.runTo(120)
		r.want(one, answers{15: before, 50: NotRecorded, 115: Nobody})
		r.want(two, answers{50: "held bob"})
		for client, want := range map[string]string{"bob": "held bob", "ann": NotRecorded, "eve": NotRecorded} {
			at := time.UnixMilli(t0 + 50_000)
			if got := brief(r.open().Client(t.Context(), client, at, at)); got != want {
				t.Errorf("%s: %s, want %s", client, got, want)
			}
		}
	}
}

func TestLeaseThatIsReportedLate(t *testing.T) {
	r := newRecorder(t)
	r.runTo(10)
	e := r.event(begins, one, "ann")
	r.runTo(30)
	r.send(e)
	r.runTo(40)
	r.want(one, answers{20: NotRecorded, 35: "held ann"})
}

// The backup has a client that has since left, and the old expiry of one that has since renewed.
func TestOldBackupChangesNothingRecorded(t *testing.T) {
	r := newRecorder(t)
	left, renewed := r.at(10, begins, one, "ann"), r.at(10, begins, two, "bob")
	r.at(20, ends, one, "ann")
	newer := r.at(30, begins, free, "eve")
	r.runTo(150)
	r.now += 1000
	r.sendState(left, renewed)
	r.restart()
	left.Kind, renewed.Kind = ends, ends
	r.send(left, renewed, newer)
	r.runTo(170)
	r.want(one, answers{15: "held ann", 21: "nobody ?", 147: Nobody, 150: NotRecorded, 160: Nobody})
	r.want(two, answers{140: "held bob", 160: Nobody})
	r.want(free, answers{140: "held eve", 150: NotRecorded, 160: "held eve"})
}

func TestAnotherSourceOfTheLinkIsWorthARemark(t *testing.T) {
	r := newRecorder(t)
	r.proving["other"] = 4
	r.at(10, begins, one, "ann")
	e := r.event(begins, two, "bob")
	e.Lease.Source = "other"
	r.send(e)
	r.runTo(20)
	delete(r.proving, "other")
	r.runTo(40)
	r.want(one, answers{15: "held ann", 30: "held ann *"})
}

// The looks are near enough to each other, but what the second has found comes late.
func TestProofThatComesLate(t *testing.T) {
	r := newRecorder(t)
	r.at(10, begins, one, "ann")
	r.runTo(20)
	r.now += 4900
	r.send(r.event(ends, one, "ann"), &adminv1.LeaseEvent{Kind: adminv1.LeaseEvent_PROOF, Proof: &adminv1.SourceProof{Source: "kea", IpVersion: 4, CompleteMs: t0 + 23_000}})
	r.runTo(40)
	r.want(one, answers{21: NotRecorded, 30: Nobody})
}

func TestMissingLeaseThatIsRenewed(t *testing.T) {
	r := newRecorder(t)
	e := r.at(10, begins, one, "ann")
	for i, reason := range []string{leaseevent.Missing, leaseevent.Settled} {
		r.runTo(20 + 10*int64(i))
		e.Kind, e.Reason = adminv1.LeaseEvent_DOUBT, reason
		r.send(e)
	}
	r.runTo(40)
	r.want(one, answers{15: "held ann", 25: NotRecorded, 35: "held ann"})
}

// An old copy of the server's file brings a released lease back.
func TestLeaseThatComesBack(t *testing.T) {
	r := newRecorder(t)
	e := r.at(10, begins, one, "ann")
	r.at(20, ends, one, "ann")
	r.runTo(30)
	r.send(e)
	r.runTo(50)
	r.want(one, answers{15: "held ann", 25: NotRecorded, 40: NotRecorded})
}
