package kea

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// runServer runs a server against a sink that keeps what a cluster would, until the test ends.
func runServer(t *testing.T, config ServerConfig) *leasetest.Sink {
	t.Helper()
	s, err := NewServer(config)
	errtest.Must(t, err)
	sink, ctx, done := leasetest.NewSink(time.Time{}), t.Context(), make(chan struct{})
	go func() { defer close(done); _ = s.Run(ctx, sink) }() // its error is the end of ctx
	t.Cleanup(func() { <-done })
	return sink
}

// await waits until the sink has so many leases, and has had a statement of this memory, or of another one, since it was as before.
func await(t *testing.T, sink *leasetest.Sink, before leasetest.Seen, leases int, same bool) leasetest.Seen {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := sink.Await(ctx, fmt.Sprintf("%d leases, same memory %v", leases, same), func(s leasetest.Seen) bool {
		return len(s.Leases) == leases && s.Resyncs > before.Resyncs+1 && (s.Begun.Memory == before.Begun.Memory) == same
	}); err != nil {
		t.Fatal(err)
	}
	return sink.Seen()
}

// TestWhatALeaseFileForgot: what is missing in a file that Kea has written all the time has ended; what another file lacks is kept.
func TestWhatALeaseFileForgot(t *testing.T) {
	slowtest.Skip(t)
	const header = "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,user_context,hwtype,hwaddr_source\n"
	expire := time.Now().Unix() + 7000
	line := func(i int) string {
		return fmt.Sprintf("2001:db8::%x,00:03:00:01:02:0%x,7200,%d,1,3600,0,%d,128,0,0,,,0,,,\n", i, i, expire+int64(i), i)
	}
	put := func(t *testing.T, path, text string) {
		t.Helper()
		errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
	}
	move := func(t *testing.T, from, to string) {
		t.Helper()
		errtest.Must(t, os.Rename(from, to))
	}
	for name, tc := range map[string]struct {
		happens func(t *testing.T, path string)
		leases  int // of 1 and 2 in the compacted file, 3 and 4 in the other, and 6, which was appended
		same    bool
	}{
		"nothing": {func(*testing.T, string) {}, 5, true},
		"Kea rotates it": {func(t *testing.T, path string) {
			put(t, path+".new", header+line(5))
			move(t, path, path+".1")
			move(t, path+".new", path)
		}, 6, false},
		"the compacted file is lost, and then Kea rotates its file": {func(t *testing.T, path string) {
			errtest.Must(t, os.Remove(path+".2"))
			put(t, path+".new", header+line(5))
			move(t, path, path+".1")
			move(t, path+".new", path)
		}, 6, false},
		"Kea begins without leases": {func(t *testing.T, path string) {
			for _, name := range []string{path, path + ".2"} {
				errtest.Must(t, os.Remove(name))
			}
			put(t, path, header+line(5))
		}, 6, false},
		"the last line is taken out": {func(t *testing.T, path string) { put(t, path+".new", header+line(4)); move(t, path+".new", path) }, 5, false},
		"a line is taken out, but the last one is there": {func(t *testing.T, path string) {
			put(t, path+".new", header+line(4)+line(6))
			move(t, path+".new", path)
		}, 4, true},
		"a line is written over in place": {func(t *testing.T, path string) {
			// By one write of the same length: a file that is cut may be seen in between, and counts as lost.
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			errtest.Must(t, err)
			defer func() { _ = f.Close() }()
			if _, err := f.WriteAt([]byte(line(3)), int64(len(header+line(3)))); err != nil {
				t.Fatal(err)
			}
		}, 4, true},
		"the compacted file is cut short": {func(t *testing.T, path string) { put(t, path+".2", header+line(1)) }, 5, false},
		"Kea appends a row behind one that was cut": {func(t *testing.T, path string) {
			put(t, path, header+line(3)+line(4)+line(6)[:20]+line(7))
		}, 5, false},
		"a backup in its place": {func(t *testing.T, path string) { put(t, path, header+line(3)) }, 5, false},
		"the compacted file is lost": {func(t *testing.T, path string) {
			errtest.Must(t, os.Remove(path+".2"))
		}, 5, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "leases.csv")
			put(t, path+".2", header+line(1)+line(2))
			put(t, path, header+line(3)+line(4))
			sink := runServer(t, ServerConfig{Leases: path, Resync: 500 * time.Millisecond})
			await(t, sink, leasetest.Seen{}, 4, false)
			if f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0); err != nil {
				t.Fatal(err)
			} else if _, err := f.WriteString(line(6)); err != nil || f.Close() != nil {
				t.Fatal(err)
			}
			before := await(t, sink, await(t, sink, leasetest.Seen{}, 5, false), 5, true) // a statement has just ended: what changes during one counts as lost
			tc.happens(t, path)
			if after := await(t, sink, before, tc.leases, tc.same); len(after.Ends) > 0 {
				t.Errorf("ends %v", after.Ends)
			}
		})
	}
}

// TestBackupWithLongRows: only the end of a long last row is known, and an older row of the same lease has the same end. So it does not show that the
// file was only edited.
func TestBackupWithLongRows(t *testing.T) {
	const header = "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,user_context,hwtype,hwaddr_source\n"
	path, granted := filepath.Join(t.TempDir(), "leases.csv"), time.Now().Unix()
	row := func(i int, after int64) string {
		return fmt.Sprintf("2001:db8::%x,00:03:00:01:02:0%x,7200,%d,1,3600,0,%d,128,0,0,,,0,{ \"comment\": \"%0600d\" },,\n", i, i, granted+7200+after, i, i)
	}
	put := func(text string) {
		t.Helper()
		errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
	}
	put(header + row(1, 0) + row(2, 0) + row(1, 100))
	sink := runServer(t, ServerConfig{Leases: path, Resync: 100 * time.Millisecond})
	before := await(t, sink, leasetest.Seen{}, 2, false)
	put(header + row(1, 0))
	if after := await(t, sink, before, 2, false); len(after.Ends) > 0 {
		t.Errorf("ends %v", after.Ends)
	}
}

// TestLostFileStaysLostInTheNextRun: a Kea whose lease file was lost runs on, and writes to the one in its place. Its process is the same,
// but what the lost file had must not count as ended when the agent connects again; nor if the file is lost meanwhile.
func TestLostFileStaysLostInTheNextRun(t *testing.T) {
	const header = "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,user_context,hwtype,hwaddr_source\n"
	path := filepath.Join(t.TempDir(), "leases.csv")
	put := func(leases ...int) {
		t.Helper()
		text := header
		for _, i := range leases {
			text += fmt.Sprintf("2001:db8::%x,00:03:00:01:02:0%x,7200,%d,1,3600,0,%d,128,0,0,,,0,,,\n", i, i, time.Now().Unix()+7000, i)
		}
		errtest.Must(t, os.RemoveAll(path))
		f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		errtest.Must(t, err)
		t.Cleanup(func() { _ = f.Close() }) // this process is the server: it writes, and runs on
		if _, err := f.WriteString(text); err != nil {
			t.Fatal(err)
		}
	}
	s, err := NewServer(ServerConfig{Leases: path, Resync: 100 * time.Millisecond})
	errtest.Must(t, err)
	run := func(during func(*leasetest.Sink)) uint64 {
		t.Helper()
		sink, done := leasetest.NewSink(time.Time{}), make(chan struct{})
		ctx, cancel := context.WithCancel(t.Context())
		go func() { defer close(done); _ = s.Run(ctx, sink) }() // its error is the end of ctx
		defer func() { cancel(); <-done }()
		during(sink)
		return sink.Seen().Begun.Memory
	}
	has := func(leases int) func(*leasetest.Sink) {
		return func(sink *leasetest.Sink) { await(t, sink, leasetest.Seen{}, leases, false) }
	}
	put(1, 2, 3)
	first := run(has(3))
	if again := run(has(3)); again != first {
		t.Errorf("memory %d in the next run, want %d: nothing happened", again, first)
	}
	lost := run(func(sink *leasetest.Sink) {
		before := await(t, sink, leasetest.Seen{}, 3, false)
		put(4)
		await(t, sink, before, 4, false)
	})
	if again := run(has(1)); lost == first || again != lost {
		t.Errorf("memory %d after %d and %d, of the file that was whole", again, lost, first)
	}
	put(5)
	meanwhile := run(has(1))
	if meanwhile == first || meanwhile == lost {
		t.Errorf("memory %d as before, although the file was lost between two runs", meanwhile)
	}
}

// TestEndsWhileNobodyFollowed: a client releases its lease while no agent runs. The file says so, and the next agent does too.
func TestEndsWhileNobodyFollowed(t *testing.T) {
	const header = "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,user_context,hwtype,hwaddr_source\n"
	path := filepath.Join(t.TempDir(), "leases.csv")
	granted := time.Now().Unix() - 100
	row := func(i int, valid int64) string {
		return fmt.Sprintf("2001:db8::%x,00:03:00:01:02:01,%d,%d,1,0,0,1,128,0,0,,,0,,,\n", i, valid, granted+valid)
	}
	errtest.Must(t, os.WriteFile(path, []byte(header+row(1, 7200)+row(2, 7200)+row(1, 0)), 0o600))
	sink := runServer(t, ServerConfig{Leases: path, Resync: 100 * time.Millisecond})
	seen := await(t, sink, leasetest.Seen{}, 1, false)
	seen = await(t, sink, seen, 1, true)
	if len(seen.Ends) != 1 || seen.Ends[0].GetAddress()[15] != 1 {
		t.Errorf("ends %v, want one, of ::1, although the file was stated more than once", seen.Ends)
	}
}

// TestEndIsAsOldAsTheLastTransaction: a release is written with its client's last transaction, and looks like an expiry where Kea keeps no expired
// leases. The end ends that lease, and none that the client has renewed at another server since.
func TestEndIsAsOldAsTheLastTransaction(t *testing.T) {
	const header = "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,user_context,hwtype,hwaddr_source\n"
	path := filepath.Join(t.TempDir(), "leases.csv")
	transaction := time.Now().Add(-1000 * time.Second).Unix()
	row := func(valid int64) string {
		return fmt.Sprintf("2001:db8::1,00:03:00:01:02:01,%d,%d,1,0,0,1,128,0,0,,,0,,,\n", valid, transaction+valid)
	}
	errtest.Must(t, os.WriteFile(path, []byte(header+row(7200)), 0o600))
	sink := runServer(t, ServerConfig{Leases: path, Resync: 100 * time.Millisecond})
	await(t, sink, leasetest.Seen{}, 1, false)
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	errtest.Must(t, err)
	if _, err := f.WriteString(row(0)); err != nil || f.Close() != nil {
		t.Fatal(err)
	}
	seen := await(t, sink, leasetest.Seen{}, 0, false)
	const want = 1000*time.Second - keastate.SameTime
	if age := time.Duration(seen.Ends[0].GetAgeMs()) * time.Millisecond; age < want || age > want+time.Minute {
		t.Errorf("an end of %v ago, want %v", age, want)
	}
}

// TestRepeatedEndsKeepTheirTime: Kea lists a declined address for a day, and a released one until it is reclaimed. Each statement tells their ends again,
// and must not end what another server has given meanwhile.
func TestRepeatedEndsKeepTheirTime(t *testing.T) {
	h := newHand(t, false)
	const ago = 1000
	rows := []record.Row{numbered(1, someCLTT-ago), numbered(2, someCLTT-ago), numbered(3, someCLTT-ago)}
	rows[0].State, rows[0].DUID = record.StateDeclined, nil
	rows[1].State, rows[1].Valid, rows[1].Expire = record.StateReleased, 0, someCLTT-ago
	rows[2].State = record.StateRegistered
	h.say(merge.Lister, &input.Begin{})
	h.say(merge.Lister, input.Snapshot{Rows: rows, Asked: h.tick()})
	h.say(merge.Lister, input.Removed{Rows: []record.Row{{Prefix: numbered(4, 0).Prefix, Expire: someCLTT - ago}}, Asked: h.tick()})
	if len(h.sink.ends) != 4 {
		t.Fatalf("ends %v", h.sink.ends)
	}
	for _, e := range h.sink.ends {
		const want = ago*time.Second - keastate.SameTime
		if age := time.Duration(e.GetAgeMs()) * time.Millisecond; age < want || age > want+time.Second {
			t.Errorf("an end of %v ago, want %v: %v", age, want, e)
		}
	}
}

// TestWhatKeaForgot has a real Kea that deletes a lease, and is started again with its leases and without them.
func TestWhatKeaForgot(t *testing.T) {
	t.Parallel()
	k := newKea(t, nil)
	k.start()
	lease := func(i int) map[string]any {
		l := madeLease(10 * i)
		l["expire"] = time.Now().Unix() + 7000 + int64(i)
		return l
	}
	for i := range 5 {
		k.add(lease(i))
	}
	sink := runServer(t, ServerConfig{Control: k.asks(), Resync: 100 * time.Millisecond})
	seen := await(t, sink, leasetest.Seen{}, 5, false)
	k.must("lease6-del", map[string]any{"ip-address": lease(4)["ip-address"]}, nil)
	seen = await(t, sink, seen, 4, true)
	k.stop()
	k.start()
	seen = await(t, sink, seen, 4, false)
	k.stop()
	errtest.Must(t, os.Remove(filepath.Join(k.dir, "leases.csv")))
	k.start()
	k.add(lease(7))
	if seen = await(t, sink, seen, 5, false); len(seen.Ends) > 0 {
		t.Errorf("ends %v", seen.Ends)
	}
}

// TestNewsOfAKeaWithoutLeasesProvesNothing: it was pushed before anybody noticed that Kea had lost its leases, and would look like one that
// Kea still has from before.
func TestNewsOfAKeaWithoutLeasesProvesNothing(t *testing.T) {
	h := newHand(t, false)
	sink := leasetest.NewSink(h.now)
	h.run = h.sender.NewRun(t.Context(), sink)
	h.say(merge.Lister, &input.Begin{Memory: 1})
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(1, someCLTT), numbered(2, someCLTT)}, Asked: h.tick()})
	h.say(merge.Lister, input.End{})
	h.push(numbered(4, someCLTT+1))
	began := h.tick()
	h.push(numbered(3, someCLTT+1))
	before := len(sink.Seen().Steps)
	h.say(merge.Lister, &input.Begin{Memory: 2, Since: began})
	want := []string{"begin links=false", "upsert 2001:db8::3/128", "begin links=false"}
	if got := sink.Seen().Steps[before:]; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestOldLeaseFileBesideKea: somebody copies a backup over the lease file of a Kea that can be asked. What it says is stated within a statement, in
// which the cluster compares times, and one that is over counts for nothing.
func TestOldLeaseFileBesideKea(t *testing.T) {
	h := newHand(t, true)
	sink := leasetest.NewSink(h.now)
	h.run = h.sender.NewRun(t.Context(), sink)
	h.say(merge.Journal, input.Changes{Rows: []record.Row{numbered(1, someCLTT), numbered(2, someCLTT)}})
	over := numbered(2, someCLTT-1_000_000)
	h.say(merge.Journal, &input.Begin{Memory: 1})
	h.say(merge.Journal, input.Snapshot{Rows: []record.Row{numbered(1, someCLTT-100), over}, Asked: h.tick()})
	want := []string{"upsert 2001:db8::1/128", "upsert 2001:db8::2/128", "begin links=false"}
	if got := sink.Seen().Steps; len(got) < 3 || !slices.Equal(got[:3], want) || len(sink.Seen().Ends) > 0 {
		t.Errorf("%q, want first %q, and no end", got, want)
	}
}

// TestAgentRestartedAfterKeasClockWasSetForward: a new agent finds the same Kea, which lists no lease that seems to have run out.
func TestAgentRestartedAfterKeasClockWasSetForward(t *testing.T) {
	sink, ahead := leasetest.NewSink(time.Unix(someCLTT, 0)), int64(0)
	for _, listed := range [][]int{{1, 2}, {3}, {3}} {
		h := newHand(t, false)
		h.run = h.sender.NewRun(t.Context(), sink)
		for range 2 {
			h.kea.Clock.Pushed.Note(someCLTT+ahead, h.now)
		}
		h.push(numbered(3, someCLTT+ahead))
		h.say(merge.Lister, &input.Begin{Memory: 1})
		for _, n := range listed {
			h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(n, someCLTT+ahead)}, Asked: h.tick()})
		}
		h.say(merge.Lister, input.End{})
		if got := len(sink.Seen().Leases); got != 3 {
			t.Errorf("%d leases, want 3: clients have them", got)
		}
		ahead = 3 * 3600
	}
}

// TestLeasesOfThePartnerStay: both servers of a pair push to this agent, and the line between them is cut. Its own Kea does not list what the
// other one gives, and that has not ended.
func TestLeasesOfThePartnerStay(t *testing.T) {
	for _, tc := range []struct {
		from []string
		want int
	}{{[]string{"192.0.2.1:1", "192.0.2.1:2"}, 1}, {[]string{"192.0.2.1:1", "192.0.2.2:1", "192.0.2.1:1"}, 2}} {
		h := newHand(t, false)
		sink := leasetest.NewSink(h.now)
		h.run = h.sender.NewRun(t.Context(), sink)
		statement := func() {
			h.say(merge.Lister, &input.Begin{Memory: 1})
			h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(1, someCLTT)}, Asked: h.tick()})
			h.say(merge.Lister, input.End{})
		}
		statement()
		for _, from := range tc.from {
			r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(bulk(nil, nil)))
			r.RemoteAddr = from
			h.pushes.ServeHTTP(httptest.NewRecorder(), r)
		}
		h.push(numbered(2, someCLTT))
		for range 2 {
			h.now = h.now.Add(time.Minute)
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

// TestStatisticsOfKea: the count is that of leases that Kea has in all subnets, and stays when its database loses them.
func TestStatisticsOfKea(t *testing.T) {
	t.Parallel()
	k := newKea(t, nil)
	k.start()
	k.addMany(0, 20)
	asked := k.asks()
	w := pages.NewPageReader(pages.PageReaderConfig{Kea: stateOf(asked), Page: 7})
	count := w.NewTotalCheck(t.Context())
	tally, err := w.ReadPages(t.Context(), func(context.Context, input.Snapshot) error { return nil })
	errtest.Must(t, err)
	if lacks := count(t.Context(), tally.Listed); tally.Listed != 20 || lacks != "" {
		t.Errorf("%d leases: %s", tally.Listed, lacks)
	}
	if lacks := count(t.Context(), tally.Listed-1); !strings.Contains(lacks, "Kea counts 20 leases") {
		t.Errorf("one is missing: %q", lacks)
	}
	links, _, err := w.Subnets.Read(t.Context())
	errtest.Must(t, err)
	first, second := asked.LoadMemory(t.Context(), links), asked.LoadMemory(t.Context(), links)
	k.must("config-reload", nil, nil)
	if third := asked.LoadMemory(t.Context(), links); first == 0 || first != second || third == 0 || third == first {
		t.Errorf("memory %d, %d, and %d after Kea has loaded its leases", first, second, third)
	}
}

func TestPairState(t *testing.T) {
	for want, states := range map[string][]string{"": nil, "hot-standby": {"hot-standby"}, "partner-down": {"hot-standby", "partner-down"}} {
		h := control.Health{}
		for _, s := range states {
			h.Pairs = append(h.Pairs, control.HARelationship{State: s})
		}
		if got := h.PairState(); got != want {
			t.Errorf("%v: %q", states, got)
		}
	}
}

// TestFastClockEndsNothing: by a clock that was put forward a lease has run out, and Kea still has it. So what the next statement lacks has not ended.
// In the one after that, nothing more has run out.
func TestFastClockEndsNothing(t *testing.T) {
	path := writeFile(t, "kea-leases6.csv", sampleHeader+sampleRow(map[string]string{"valid_lifetime": "7200", "expire": fmt.Sprint(time.Now().Unix() + 7000)}))
	f, ring, enough := leasefile.NewFollower(leasefile.FollowConfig{Path: path}), make(chan struct{}, 1), errors.New("enough")
	ahead := time.Duration(0)
	f.Clock = func() time.Time { return time.Now().Add(ahead) }
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var memories []uint64
	err := f.Read(ctx, ring, func(_ context.Context, c input.Message) error {
		if is[*input.Begin](c) {
			memories = append(memories, c.(*input.Begin).Memory)
		}
		switch {
		case !is[input.End](c):
			return nil
		case len(memories) == 4:
			return enough
		case len(memories) == 2:
			ahead = 3 * time.Hour
		}
		ring <- struct{}{}
		return nil
	})
	if !errors.Is(err, enough) || memories[0] != memories[1] || memories[1] == memories[2] || memories[2] != memories[3] {
		t.Errorf("memories %d, want another one from the third on: %v", memories, err)
	}
}

// TestReloadThatFailedLate: Kea has opened a new lease database before something else in its configuration turns out to be wrong. It keeps that one,
// and tells nothing of it: by its own word it runs as before, and only its count has the leases still.
func TestReloadThatFailedLate(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	k := newKea(t, nil)
	k.start()
	k.addMany(10, 4)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	defer listener.Close()
	go func() { // no database: it hangs up
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_ = conn.Close()
		}
	}()
	sink := runServer(t, ServerConfig{Control: k.asks(), Resync: 100 * time.Millisecond})
	seen := await(t, sink, leasetest.Seen{}, 4, false)
	k.configure(map[string]any{
		"lease-database": map[string]any{"type": "memfile", "name": filepath.Join(k.dir, "new.csv"), "lfc-interval": 0},
		"hosts-database": map[string]any{"type": "mysql", "name": "hosts", "host": "127.0.0.1", "port": listener.Addr().(*net.TCPAddr).Port},
	})
	if err := k.command("config-reload", nil, nil); err == nil || len(k.all()) > 0 {
		t.Fatalf("Kea has its leases still: %v", err)
	}
	k.add(madeLease(20))
	if seen = await(t, sink, seen, 5, false); len(seen.Ends) > 0 {
		t.Errorf("ends %v", seen.Ends)
	}
	k.configure(nil)
	k.must("config-reload", nil, nil)
	seen = await(t, sink, seen, 5, false)
	// A statement with the new memory has only begun. A lease that is deleted before it is listed may have been lost in the reload.
	waittest.Until(t, "a statement with the new memory is complete", func() bool { return sink.Seen().Resyncs > seen.Resyncs+1 })
	seen = sink.Seen()
	k.must("lease6-del", map[string]any{"ip-address": madeLease(10)["ip-address"]}, nil)
	await(t, sink, seen, 4, true)
}
