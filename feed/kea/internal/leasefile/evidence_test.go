package leasefile_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// running runs a server until the test ends.
func running(t *testing.T, config kea.ServerConfig) (*kea.Server, *leasetest.Sink) {
	t.Helper()
	s, err := kea.NewServer(config)
	errtest.Must(t, err)
	sink, done := leasetest.NewSink(time.Time{}), make(chan struct{})
	go func() { defer close(done); _ = s.Run(t.Context(), sink) }() // its error is the end of the context
	t.Cleanup(func() { <-done })
	return s, sink
}

// TestEvidenceFindsKeasFile: Kea's configuration names no folder. The file that Kea writes is followed, wherever it is; a copy that lacks
// Kea's newest lease is trouble until it grows.
func TestEvidenceFindsKeasFile(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	k, now := keatest.NewKea(t, map[string]any{"lease-database": map[string]any{"type": "memfile", "name": "moved.csv", "lfc-interval": 0}}), time.Now()
	written, copied := filepath.Join(k.Dir, "moved.csv"), filepath.Join(t.TempDir(), "moved.csv")
	keatest.PutFile(t, written, keatest.LeaseLines(now, 1, 2))
	keatest.PutFile(t, copied, keatest.LeaseLines(now, 1))
	k.Start()
	right, fed := running(t, kea.ServerConfig{Leases: written, Control: k.Asks()})
	waittest.Until(t, "the right file is compared", func() bool { return fed.Seen().Resyncs > 0 })
	wrong, _ := running(t, kea.ServerConfig{Leases: copied, Control: k.Asks()})
	waittest.Until(t, "the copy is trouble", func() bool { return strings.Contains(wrong.Condition().Trouble, copied+" lacks Kea's newest leases") })
	if trouble := right.Condition().Trouble; trouble != "" {
		t.Errorf("the right file: %s", trouble)
	}
	f, err := os.OpenFile(copied, os.O_APPEND|os.O_WRONLY, 0)
	errtest.Must(t, err)
	if _, err := f.WriteString(strings.TrimPrefix(keatest.LeaseLines(now, 2), keatest.LeaseHeader)); err != nil || f.Close() != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "a file that grows is Kea's", func() bool { return wrong.Condition().Trouble == "" })
}

// TestDefaultFileIsEvidence: where Kea cannot be asked, the file in Kea's default folder counts only if it was written later.
func TestDefaultFileIsEvidence(t *testing.T) {
	dir := t.TempDir()
	usual, moved := filepath.Join(dir, "leases.csv"), filepath.Join(t.TempDir(), "leases.csv")
	d := keaconfig.Database{Known: true, Name: "../../.." + usual} // relative, so Kea's default folder counts, and leads into this test's
	keatest.PutFile(t, moved, keatest.LeaseHeader)
	if err := d.CheckFile(moved); err != nil {
		t.Errorf("without the default file: %v", err)
	}
	keatest.PutFile(t, usual, keatest.LeaseHeader)
	for age, orphan := range map[time.Duration]bool{time.Hour: false, -time.Hour: true} {
		errtest.Must(t, os.Chtimes(usual, time.Time{}, time.Now().Add(-age)))
		if err := d.CheckFile(moved); errors.Is(err, kea.ErrOrphan) != orphan {
			t.Errorf("the default file is %v old: %v", age, err)
		}
	}
}

// TestLeaseOfANewSubnet: Kea gets a subnet without a reload. Its first lease has the links read again, and later ones do not.
func TestLeaseOfANewSubnet(t *testing.T) {
	t.Parallel()
	k, asked := keatest.NewChangingKea(t, false, "")
	path := keatest.WriteFile(t, "kea-leases6.csv", keatest.LeaseLines(k.Began, 1))
	s, sink := running(t, kea.ServerConfig{Leases: path, Control: asked})
	waittest.Until(t, "the first comparison", func() bool { return sink.Seen().Resyncs > 0 })
	k.Subnets.Store(2)
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	errtest.Must(t, err)
	defer f.Close()
	give := func(subnet, host int) {
		t.Helper()
		if _, err := fmt.Fprintf(f, "2001:db8:%d::%d,00:03:00:01:02:02,7200,%d,%[1]d,3600,0,1,128,0,0,,,0,,,\n", subnet, host, time.Now().Unix()+7200); err != nil {
			t.Fatal(err)
		}
	}
	give(2, 1)
	waittest.Until(t, "the new link", func() bool {
		keatest.State(s).PollSoon.Raise()
		seen := sink.Seen()
		return seen.Resyncs > 1 && len(seen.Links) == 2
	})
	before := len(sink.Seen().Leases)
	give(2, 2)
	waittest.Until(t, "the next lease", func() bool { return len(sink.Seen().Leases) > before })
	if asked.ConfigChanged(t.Context()) {
		t.Error("the configuration is to be read again for a subnet that is known")
	}
}

// TestGrantWithoutALine: Kea gives a lease and the file does not grow, so its list is read at once, but only once a minute.
func TestGrantWithoutALine(t *testing.T) {
	k, asked := keatest.NewChangingKea(t, false, "")
	now := time.Now()
	e := leasefile.NewEvidence(keastate.New(keastate.Config{Control: asked, Now: func() time.Time { return now }}))
	for i, step := range []struct {
		after             time.Duration
		grants, grows, is bool
	}{
		{0, false, false, false},
		{10 * time.Second, true, false, true},
		{10 * time.Second, true, false, false},
		{50 * time.Second, false, false, true},
		{10 * time.Second, true, true, false},
		{time.Hour, false, false, false},
	} {
		if now = now.Add(step.after); step.grants {
			k.Granted.Add(1)
		}
		if step.grows {
			e.NoteSending(input.Changes{})
			e.NoteSent()
		}
		if got := e.ListIsDue(t.Context(), true); got != step.is {
			t.Errorf("step %d: due %v", i, got)
		}
	}
}

// TestReclaimedWhileNobodyFollowed has the last lines that Kea 3 writes. A lease that was released ends, although Kea has reclaimed it
// since. One that has expired by Kea's clock does not, even if Kea has deleted it. A registered address (RFC 9686) is no lease.
func TestReclaimedWhileNobodyFollowed(t *testing.T) {
	text, at := keatest.LeaseLines(time.Now(), 1, 2, 3, 4, 5), time.Now().Unix()-100
	for _, l := range []struct{ host, valid, preferred, state int64 }{
		{1, 0, 0, record.StateReleased}, {1, 0, 0, record.StateReclaimed},
		{2, 7200, 3600, record.StateReclaimed},
		{3, 7200, 3600, record.StateReclaimed}, {3, 0, 3600, record.StateReclaimed},
		{4, 7200, 3600, record.StateRegistered},
	} {
		text += fmt.Sprintf("2001:db8:1::%d,00:03:00:01:02:0%[1]d,%d,%d,1,%d,0,1,128,0,0,,,%d,,,\n", l.host, l.valid, at+l.valid, l.preferred, l.state)
	}
	_, sink := running(t, kea.ServerConfig{Leases: keatest.WriteFile(t, "kea-leases6.csv", text)})
	waittest.Until(t, "a full statement", func() bool { return sink.Seen().Resyncs > 0 })
	want := "begin links=false, upsert 2001:db8:1::5/128, REASON_DELETED 2001:db8:1::1/128, REASON_DELETED 2001:db8:1::4/128, end"
	if got := strings.Join(sink.Seen().Steps, ", "); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// TestResyncHasTheEndOfAnEarlierClient: without that end, the cluster could not know that the earlier client has left.
func TestResyncHasTheEndOfAnEarlierClient(t *testing.T) {
	const lease, end = "upsert 2001:db8:1::1/128, ", "REASON_DELETED 2001:db8:1::1/128, "
	type line struct{ client, age, valid int64 }
	for name, c := range map[string]struct {
		lines []line
		want  string
	}{
		"the next client":             {[]line{{1, 90, 7200}, {1, 90, 0}, {2, 50, 7200}, {2, 10, 7200}}, end + lease},
		"a lease from the partner":    {[]line{{1, 50, 7200}, {1, 50, 0}, {2, 90, 7200}}, end + lease},
		"which ends too":              {[]line{{1, 50, 7200}, {1, 50, 0}, {2, 90, 7200}, {2, 90, 0}}, end + end},
		"the same client again":       {[]line{{1, 90, 7200}, {1, 90, 0}, {1, 50, 7200}}, lease},
		"the same, after another one": {[]line{{1, 50, 0}, {2, 90, 7200}, {1, 10, 7200}}, lease},
	} {
		t.Run(name, func(t *testing.T) {
			text, now := keatest.LeaseLines(time.Now()), time.Now().Unix()
			for _, l := range c.lines {
				text += fmt.Sprintf("2001:db8:1::1,00:03:00:01:02:0%d,%d,%d,1,%[2]d,0,1,128,0,0,,,0,,,\n", l.client, l.valid, now-l.age+l.valid)
			}
			_, sink := running(t, kea.ServerConfig{Leases: keatest.WriteFile(t, "kea-leases6.csv", text)})
			waittest.Until(t, "a resync", func() bool { return sink.Seen().Resyncs > 0 })
			if got, want := strings.Join(sink.Seen().Steps, ", "), "begin links=false, "+c.want+"end"; got != want {
				t.Errorf("%s, want %s", got, want)
			}
			if ends := sink.Seen().Ends; len(ends) > 0 && !bytes.HasSuffix(ends[0].GetDuid(), []byte{1}) {
				t.Errorf("the first end is that of %x, want client 1", ends[0].GetDuid())
			}
		})
	}
}

// TestFileWithoutAFolderProves: Kea's configuration names no file, and nobody is known to write this one.
func TestFileWithoutAFolderProves(t *testing.T) {
	k, asked := keatest.NewChangingKea(t, false, "")
	path := keatest.WriteFile(t, "kea-leases6.csv", keatest.LeaseHeader)
	follower := leasefile.NewFollower(leasefile.FollowConfig{Path: path})
	follower.Kernel.ServerRuns = func(string, bool, string) bool { return false }
	in := leasefile.NewInput(follower, keastate.New(keastate.Config{Control: asked, LeaseFile: path}), input.Roles{Journal: true, Lister: true})
	done := make(chan error)
	go func() { done <- in.Read(t.Context(), nil, keatest.Discard) }()
	t.Cleanup(func() { <-done })
	waittest.Until(t, "a proof while Kea is idle", func() bool { return in.CatchUp(t.Context(), true) })
	k.Granted.Add(1)
	if in.CatchUp(t.Context(), true) {
		t.Error("the file proves, although Kea has given a lease that it lacks")
	}
}
