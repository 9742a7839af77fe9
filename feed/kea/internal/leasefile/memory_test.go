package leasefile_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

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
			sink := keatest.RunServer(t, kea.ServerConfig{Leases: path, Resync: 500 * time.Millisecond})
			keatest.Await(t, sink, leasetest.Seen{}, 4, false)
			if f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0); err != nil {
				t.Fatal(err)
			} else if _, err := f.WriteString(line(6)); err != nil || f.Close() != nil {
				t.Fatal(err)
			}
			before := keatest.Await(t, sink, keatest.Await(t, sink, leasetest.Seen{}, 5, false), 5, true) // a statement has just ended: what changes during one counts as lost
			tc.happens(t, path)
			if after := keatest.Await(t, sink, before, tc.leases, tc.same); len(after.Ends) > 0 {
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
	sink := keatest.RunServer(t, kea.ServerConfig{Leases: path, Resync: 100 * time.Millisecond})
	before := keatest.Await(t, sink, leasetest.Seen{}, 2, false)
	put(header + row(1, 0))
	if after := keatest.Await(t, sink, before, 2, false); len(after.Ends) > 0 {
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
	s, err := kea.NewServer(kea.ServerConfig{Leases: path, Resync: 100 * time.Millisecond})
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
		return func(sink *leasetest.Sink) { keatest.Await(t, sink, leasetest.Seen{}, leases, false) }
	}
	put(1, 2, 3)
	first := run(has(3))
	if again := run(has(3)); again != first {
		t.Errorf("memory %d in the next run, want %d: nothing happened", again, first)
	}
	lost := run(func(sink *leasetest.Sink) {
		before := keatest.Await(t, sink, leasetest.Seen{}, 3, false)
		put(4)
		keatest.Await(t, sink, before, 4, false)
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
	sink := keatest.RunServer(t, kea.ServerConfig{Leases: path, Resync: 100 * time.Millisecond})
	seen := keatest.Await(t, sink, leasetest.Seen{}, 1, false)
	seen = keatest.Await(t, sink, seen, 1, true)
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
	sink := keatest.RunServer(t, kea.ServerConfig{Leases: path, Resync: 100 * time.Millisecond})
	keatest.Await(t, sink, leasetest.Seen{}, 1, false)
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	errtest.Must(t, err)
	if _, err := f.WriteString(row(0)); err != nil || f.Close() != nil {
		t.Fatal(err)
	}
	seen := keatest.Await(t, sink, leasetest.Seen{}, 0, false)
	const want = 1000*time.Second - keastate.SameTime
	if age := time.Duration(seen.Ends[0].GetAgeMs()) * time.Millisecond; age < want || age > want+time.Minute {
		t.Errorf("an end of %v ago, want %v", age, want)
	}
}

// TestFastClockEndsNothing: by a clock that was put forward a lease has run out, and Kea still has it. So what the next statement lacks has not ended.
// In the one after that, nothing more has run out.
func TestFastClockEndsNothing(t *testing.T) {
	path := keatest.WriteFile(t, "kea-leases6.csv", keatest.SampleHeader+keatest.SampleRow(map[string]string{"valid_lifetime": "7200", "expire": fmt.Sprint(time.Now().Unix() + 7000)}))
	f, ring, enough := leasefile.NewFollower(leasefile.FollowConfig{Path: path}), make(chan struct{}, 1), errors.New("enough")
	ahead := time.Duration(0)
	f.Clock = func() time.Time { return time.Now().Add(ahead) }
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var memories []uint64
	var seen loss.Record
	err := f.Read(ctx, ring, func(_ context.Context, c input.Message) error {
		switch c := c.(type) {
		case input.Observation:
			seen.Note(c.Kind, c.Cause)
		case *input.Begin:
			memories = append(memories, seen.DecideMemory(0))
		}
		switch {
		case !keatest.Is[input.End](c):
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
