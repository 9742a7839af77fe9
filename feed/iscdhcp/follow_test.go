package iscdhcp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/internal/doorbell"
	"github.com/leasehold/leasehold/feed/internal/loglimit"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/feed/text"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

var followNow = time.Date(2026, 11, 23, 9, 30, 0, 0, time.UTC)

// block is a block as dhcpd writes it.
func block(kind, key, address, state string, minute int) string {
	inner := "iaaddr"
	if kind == "ia-pd" {
		inner = "iaprefix"
	}
	return fmt.Sprintf("%s %s {\n  cltt 1 2026/11/23 09:%02d:00;\n  %s %s {\n    binding state %s;\n    preferred-life 3600;\n    max-life 7200;\n    ends 1 2026/11/23 11:%02d:00;\n  }\n}\n\n",
		kind, key, minute, inner, address, state, minute)
}

func na(client byte, address, state string, minute int) string {
	return block("ia-na", fmt.Sprintf(`"\001\000\000\000\000\002\000\000~\331%c"`, client), "2001:db8::"+address, state, minute)
}

const head = "# comment { \" ;\nauthoring-byte-order little-endian;\nserver-duid \"\\000\\001{;\";\n\n"

func appendTo(t *testing.T, file, text string) {
	t.Helper()
	f, err := os.OpenFile(file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	errtest.Must(t, err)
	if _, err := f.WriteString(text); err != nil {
		t.Fatal(err)
	}
	errtest.Must(t, f.Close())
}

func requireSteps(t *testing.T, got []string, from int, want ...string) int {
	t.Helper()
	if !slices.Equal(got[from:], want) {
		t.Errorf("steps %q, want %q", got[from:], want)
	}
	return len(got)
}

func TestFollow(t *testing.T) {
	file := filepath.Join(t.TempDir(), "dhcpd6.leases")
	r := run(t, Config{Leases: file}, followNow)
	n := requireSteps(t, r.sink.Seen().Steps, 0)
	if c := r.source.Condition(); c.Trouble == "" {
		t.Error("no trouble without a file")
	}

	appendTo(t, file, head+na('a', "a", "active", 1)+na('b', "b", "active", 1)+na('b', "b", "released", 2)+na('x', "a", "expired", 2))
	n = requireSteps(t, r.look(doorbell.Changed).Steps, n, "begin links=false", "upsert 2001:db8::a/128", "REASON_RELEASED 2001:db8::b/128", "end")
	if c := r.source.Condition(); c.Trouble != "" {
		t.Errorf("trouble: %s", c.Trouble)
	}
	n = requireSteps(t, r.look(doorbell.Late).Steps, n)

	// A block that comes in pieces is stated when it is whole.
	text := na('c', "c", "active", 3)
	for i := range len(text) - 2 { // up to its last "}"
		if i%17 == 0 {
			n = requireSteps(t, r.look(doorbell.Changed).Steps, n)
		}
		appendTo(t, file, text[i:i+1])
	}
	appendTo(t, file, text[len(text)-2:])
	n = requireSteps(t, r.look(doorbell.Changed).Steps, n, "upsert 2001:db8::c/128")

	// What is written to the old file up to its replacement is an event; then everything of the new one counts.
	appendTo(t, file, na('a', "a", "released", 4)+na('d', "d", "abandoned", 4))
	next := file + ".new"
	appendTo(t, next, head+na('c', "c", "active", 3)+na('e', "e", "active", 5))
	errtest.Must(t, os.Rename(next, file))
	n = requireSteps(t, r.look(doorbell.Changed).Steps, n, "REASON_RELEASED 2001:db8::a/128", "REASON_DECLINED 2001:db8::d/128",
		"begin links=false", "upsert 2001:db8::c/128", "upsert 2001:db8::e/128", "end")

	// A bad block costs itself, and is reported once, however often the file is read.
	appendTo(t, file, strings.Replace(na('f', "f", "active", 6), "7200", "often", 1)+na('g', "1", "active", 6))
	n = requireSteps(t, r.look(doorbell.Changed).Steps, n, "upsert 2001:db8::1/128")
	n = requireSteps(t, r.look(doorbell.Rung).Steps, n, "begin links=false", "upsert 2001:db8::1/128", "upsert 2001:db8::c/128", "upsert 2001:db8::e/128", "end")
	if len(r.bad) != 1 || !strings.Contains(r.bad[0], "dhcpd6.leases:30: not a number in range: \"often\"") || r.source.Condition().Refused != 1 {
		t.Errorf("bad: %q, %+v", r.bad, r.source.Totals())
	}

	// The file is cut and begun anew, which dhcpd does not do.
	errtest.Must(t, os.WriteFile(file, []byte(head+na('h', "2", "active", 7)), 0o644))
	n = requireSteps(t, r.look(doorbell.Changed).Steps, n, "begin links=false", "upsert 2001:db8::2/128", "end")

	// It is removed, with a torn block at its end; and there is a new one.
	appendTo(t, file, na('i', "3", "active", 8)[:100])
	errtest.Must(t, os.Remove(file))
	n = requireSteps(t, r.look(doorbell.Changed).Steps, n)
	if c := r.source.Condition(); c.Trouble == "" {
		t.Error("no trouble when the file was removed")
	}
	appendTo(t, file, head+na('i', "3", "active", 8))
	requireSteps(t, r.look(doorbell.Changed).Steps, n, "begin links=false", "upsert 2001:db8::3/128", "end")
	if len(r.bad) != 2 || !strings.Contains(r.bad[1], "incomplete") {
		t.Errorf("bad: %q", r.bad)
	}
}

// TestStoppingTheAgentIsNoTrouble: an agent that is told to stop while it reads the file does not warn of that.
func TestStoppingTheAgentIsNoTrouble(t *testing.T) {
	file := filepath.Join(t.TempDir(), "dhcpd6.leases")
	appendTo(t, file, head+na('a', "a", "active", 1))
	source, err := New(Config{Leases: file})
	errtest.Must(t, err)
	ctx, stop := context.WithCancel(t.Context())
	stop()
	_ = source.Run(ctx, leasetest.NewSink(followNow)) // the end of ctx
	if c := source.Condition(); c.Trouble != "" {
		t.Errorf("trouble %q", c.Trouble)
	}
}

// TestAFileThatCannotBeReadIsNoHurry: a statement that is due and cannot be made is waited for, not tried all the time.
func TestAFileThatCannotBeReadIsNoHurry(t *testing.T) {
	file := filepath.Join(t.TempDir(), "dhcpd6.leases")
	appendTo(t, file, head+na('a', "a", "active", 1))
	r := run(t, Config{Leases: file, Resync: time.Nanosecond}, followNow) // so that a statement is due at once
	errtest.Must(t, errors.Join(os.Remove(file), os.Mkdir(file, 0o700)))
	for range 3 {
		r.look(doorbell.Late)
		if c := r.source.Condition(); r.bell.most != poll || c.Trouble == "" {
			t.Errorf("it looks again after %v, want %v; trouble %q", r.bell.most, poll, c.Trouble)
		}
	}
	errtest.Must(t, os.Remove(file))
	appendTo(t, file, head+na('b', "b", "active", 1))
	seen := r.look(doorbell.Changed)
	requireSteps(t, seen.Steps, len(seen.Steps)-3, "begin links=false", "upsert 2001:db8::b/128", "end")
}

// TestAReplacedFileThatCannotBeRead: the disk fails below the old file, and the new one says all that counts.
func TestAReplacedFileThatCannotBeRead(t *testing.T) {
	folder := t.TempDir()
	file := filepath.Join(folder, "dhcpd6.leases")
	appendTo(t, file, head+na('a', "a", "active", 1))
	source, err := New(Config{Leases: file})
	errtest.Must(t, err)
	sink := leasetest.NewSink(followNow)
	f := &follower{source: source, sink: sink}
	errtest.Must(t, f.readChanges(t.Context()))
	old := f.file
	if f.file, err = text.Open(folder); err != nil { // which is no file to read
		t.Fatal(err)
	}
	appendTo(t, file+".new", head+na('b', "b", "active", 1))
	errtest.Must(t, errors.Join(old.Close(), os.Rename(file+".new", file)))
	if err := f.readChanges(t.Context()); err != nil {
		t.Error(err)
	}
	requireSteps(t, sink.Seen().Steps, 3, "begin links=false", "upsert 2001:db8::b/128", "end")
	if err := f.close(); err != nil {
		t.Error(err)
	}
}

// TestManyBadRecordsDoNotFillTheLog: they are counted.
func TestManyBadRecordsDoNotFillTheLog(t *testing.T) {
	var log strings.Builder
	source, err := New(Config{Leases: "leases", Logger: slog.New(slog.NewTextHandler(&log, nil))})
	errtest.Must(t, err)
	for i := range 10 * loglimit.Burst {
		source.reportBadRecord(&RecordError{File: "leases", Line: i + 1, Err: ErrRelays, Kept: i%2 == 0})
	}
	if n := strings.Count(log.String(), "\n"); n < loglimit.Burst || n > loglimit.Burst+10 || source.Condition().Refused != 5*loglimit.Burst {
		t.Errorf("%d lines logged, %+v", n, source.Totals())
	}
}

// TestEndsWhileTheAgentWasStopped: clients gave leases back while the agent was away. It tells that when it starts, with the time of each end, and once:
// then it is known. Of what has run out, however much that is, it says nothing.
func TestEndsWhileTheAgentWasStopped(t *testing.T) {
	file, sink := filepath.Join(t.TempDir(), "dhcpd6.leases"), leasetest.NewSink(followNow)
	look := func() *follower {
		t.Helper()
		source, err := New(Config{Leases: file})
		errtest.Must(t, err)
		f := &follower{source: source, sink: sink}
		errtest.Must(t, f.readChanges(t.Context()))
		t.Cleanup(func() { errtest.Must(t, f.close()) })
		return f
	}
	appendTo(t, file, head+na('a', "a", "active", 1)+na('b', "b", "active", 1)+na('c', "c", "active", 1)+na('d', "d", "active", 1))
	look()
	n := len(sink.Seen().Steps)
	over := func(state string) string { return strings.ReplaceAll(na('e', "e", state, 1), "11:", "09:") }
	declined := strings.Replace(na('c', "c", "abandoned", 20), "ends 1 2026/11/23 11:20:00", "ends never", 1)
	longAgo := strings.NewReplacer("09:", "05:", "::c", "::f").Replace(declined) // dhcpd copies it into each new file
	appendTo(t, file, na('b', "b", "released", 10)+declined+longAgo+na('d', "d", "released", 5)+na('d', "d", "active", 6)+over("active")+over("expired"))
	f := look()
	n = requireSteps(t, sink.Seen().Steps, n, "begin links=false", "upsert 2001:db8::a/128", "REASON_RELEASED 2001:db8::b/128", "REASON_DECLINED 2001:db8::c/128",
		"upsert 2001:db8::d/128", "end")
	for i, want := range []time.Duration{20 * time.Minute, 10 * time.Minute} {
		if e := sink.Seen().Ends[i]; time.Duration(e.GetAgeMs())*time.Millisecond != want || len(e.GetDuid()) == 0 {
			t.Errorf("%v, want a client's end of %v ago", e, want)
		}
	}
	f.resyncDue = true
	errtest.Must(t, f.readChanges(t.Context()))
	requireSteps(t, sink.Seen().Steps, n, "begin links=false", "upsert 2001:db8::a/128", "upsert 2001:db8::d/128", "end")
}

// The cluster may still have the client that has left. A client that has come back must not seem to leave.
func TestResyncSendsTheEndOfAnEarlierClient(t *testing.T) {
	const otherClient4 = "hardware ethernet 02:00:5e:00:53:02;"
	released4 := leaseBlock("12:00:00", "13:00:00", "active", client4) + leaseBlock("12:00:00", "12:10:00", "free", client4)
	released6 := na('a', "a", "active", 1) + na('a', "a", "released", 2)
	for name, tc := range map[string]struct {
		text string
		now  time.Time
		want []string
	}{
		"IPv4, another client":  {released4 + leaseBlock("12:20:00", "13:20:00", "active", otherClient4), at4("12:30:00"), []string{"REASON_RELEASED 192.0.2.7/32"}},
		"IPv4, the same client": {released4 + leaseBlock("12:20:00", "13:20:00", "active", client4), at4("12:30:00"), nil},
		"IPv6, another client":  {released6 + na('b', "a", "active", 3), followNow, []string{"REASON_RELEASED 2001:db8::a/128"}},
		"IPv6, the same client": {released6 + na('a', "a", "active", 3), followNow, nil},
	} {
		f := follow4(t, head+tc.text, "", tc.now)
		if ends, leases := f.ends(), f.sink.Seen().Leases; !slices.Equal(ends, tc.want) || len(leases) != 1 {
			t.Errorf("%s: the ends are %q, want %q; %d leases", name, ends, tc.want, len(leases))
		}
	}
}
