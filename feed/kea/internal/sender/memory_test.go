package sender_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/leasetest"
)

// TestRepeatedEndsKeepTheirTime: Kea lists a declined address for a day, and a released one until it is reclaimed. Each statement tells their ends again,
// and must not end what another server has given meanwhile.
func TestRepeatedEndsKeepTheirTime(t *testing.T) {
	h := keatest.NewHand(t, false)
	const ago = 1000
	rows := []record.Row{keatest.Numbered(1, keatest.SomeCLTT-ago), keatest.Numbered(2, keatest.SomeCLTT-ago), keatest.Numbered(3, keatest.SomeCLTT-ago)}
	rows[0].State, rows[0].DUID = record.StateDeclined, nil
	rows[1].State, rows[1].Valid, rows[1].Expire = record.StateReleased, 0, keatest.SomeCLTT-ago
	rows[2].State = record.StateRegistered
	h.Say(merge.Lister, &input.Begin{})
	h.Say(merge.Lister, input.Snapshot{Rows: rows, Asked: h.Tick()})
	h.Say(merge.Lister, input.Removed{Rows: []record.Row{{Prefix: keatest.Numbered(4, 0).Prefix, Expire: keatest.SomeCLTT - ago}}, Asked: h.Tick()})
	if len(h.Sink.Seen().Ends) != 4 {
		t.Fatalf("ends %v", h.Sink.Seen().Ends)
	}
	for _, e := range h.Sink.Seen().Ends {
		const want = ago*time.Second - keastate.SameTime
		if age := time.Duration(e.GetAgeMs()) * time.Millisecond; age < want || age > want+time.Second {
			t.Errorf("an end of %v ago, want %v: %v", age, want, e)
		}
	}
}

// TestNewsOfAKeaWithoutLeasesProvesNothing: it was pushed before anybody noticed that Kea had lost its leases, and would look like one that
// Kea still has from before.
func TestNewsOfAKeaWithoutLeasesProvesNothing(t *testing.T) {
	h := keatest.NewHand(t, false)
	sink := leasetest.NewSink(h.Now)
	h.Running = keatest.Sender(h.Server).NewRun(t.Context(), sink)
	h.Say(merge.Lister, &input.Begin{Memory: 1})
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT), keatest.Numbered(2, keatest.SomeCLTT)}, Asked: h.Tick()})
	h.Say(merge.Lister, input.End{})
	h.Push(keatest.Numbered(4, keatest.SomeCLTT+1))
	began := h.Tick()
	h.Push(keatest.Numbered(3, keatest.SomeCLTT+1))
	before := len(sink.Seen().Steps)
	h.Say(merge.Lister, &input.Begin{Memory: 2, Since: began})
	want := []string{"begin links=false", "upsert 2001:db8::3/128", "begin links=false"}
	if got := sink.Seen().Steps[before:]; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestOldLeaseFileBesideKea: somebody copies a backup over the lease file of a Kea that can be asked. What it says is stated within a statement, in
// which the cluster compares times, and one that is over counts for nothing.
func TestOldLeaseFileBesideKea(t *testing.T) {
	h := keatest.NewHand(t, true)
	sink := leasetest.NewSink(h.Now)
	h.Running = keatest.Sender(h.Server).NewRun(t.Context(), sink)
	h.Say(merge.Journal, input.Changes{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT), keatest.Numbered(2, keatest.SomeCLTT)}})
	over := keatest.Numbered(2, keatest.SomeCLTT-1_000_000)
	h.Say(merge.Journal, &input.Begin{Memory: 1})
	h.Say(merge.Journal, input.Snapshot{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT-100), over}, Asked: h.Tick()})
	want := []string{"upsert 2001:db8::1/128", "upsert 2001:db8::2/128", "begin links=false"}
	if got := sink.Seen().Steps; len(got) < 3 || !slices.Equal(got[:3], want) || len(sink.Seen().Ends) > 0 {
		t.Errorf("%q, want first %q, and no end", got, want)
	}
}

// TestLeasesOfThePartnerStay: both servers of a pair push to this agent, and the line between them is cut. Its own Kea does not list what the
// other one gives, and that has not ended.
func TestLeasesOfThePartnerStay(t *testing.T) {
	for _, tc := range []struct {
		from []string
		want int
	}{{[]string{"192.0.2.1:1", "192.0.2.1:2"}, 1}, {[]string{"192.0.2.1:1", "192.0.2.2:1", "192.0.2.1:1"}, 2}} {
		h := keatest.NewHand(t, false)
		sink := leasetest.NewSink(h.Now)
		h.Running = keatest.Sender(h.Server).NewRun(t.Context(), sink)
		statement := func() {
			h.Say(merge.Lister, &input.Begin{Memory: 1})
			h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT)}, Asked: h.Tick()})
			h.Say(merge.Lister, input.End{})
		}
		statement()
		for _, from := range tc.from {
			r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(keatest.Bulk(nil, nil)))
			r.RemoteAddr = from
			keatest.Receiver(h.Server).ServeHTTP(httptest.NewRecorder(), r)
		}
		h.Push(keatest.Numbered(2, keatest.SomeCLTT))
		for range 2 {
			h.Now = h.Now.Add(time.Minute)
			statement()
		}
		if got := len(sink.Seen().Leases); got != tc.want {
			t.Errorf("pushes from %v: %d leases, want %d", tc.from, got, tc.want)
		}
		if notice := h.Condition().Notice; strings.Contains(notice, "from 192.0.2.1 and 192.0.2.2") != (tc.want == 2) {
			t.Errorf("pushes from %v: notice %q", tc.from, notice)
		}
	}
}
