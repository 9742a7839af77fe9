package iscdhcp

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed/internal/doorbell"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

const ofIPv4 = "lease 192.0.2.10 {\n  ends never;\n  binding state active;\n}\n"

// TestAFileThatIsNotWholeRemovesNothing: whether it takes the place of a whole one, is written over it, or is there first.
func TestAFileThatIsNotWholeRemovesNothing(t *testing.T) {
	whole := head + na('a', "a", "active", 1) + na('b', "b", "active", 1)
	for name, tc := range map[string]struct {
		text string
		want error
	}{
		"empty":                           {"", ErrEmpty},
		"comments alone":                  {"# This lease file was written by isc-dhcp-4.4.3-P1\n", ErrEmpty},
		"cut inside a lease":              {whole[:len(whole)-30], ErrCut},
		"cut before the last brace":       {strings.TrimSuffix(whole, "}\n\n"), ErrCut},
		"the end of a whole one":          {whole[len(whole)/2:], ErrHeader},
		"of IPv4":                         {head + ofIPv4, ErrIPv4},
		"of IPv4, and longer":             {head + strings.Repeat(ofIPv4, 20), ErrIPv4},
		"of IPv4, without the byte order": {ofIPv4, ErrIPv4},
		"zeroes":                          {strings.Repeat("\x00", 2*len(whole)), ErrZeroes},
		"zeroes at its end":               {head + na('a', "a", "active", 1) + strings.Repeat("\x00", 300), ErrZeroes},
		"zeroes before what came later":   {head + strings.Repeat("\x00", 300) + na('b', "b", "active", 1), ErrZeroes},
		"of Kea":                          {"address,duid,valid_lifetime,expire\n2001:db8::a,00:01,7200,1795000000\n", ErrHeader},
		"of dnsmasq":                      {"duid 00:01\n0 1 2001:db8::a * 00:02\n", ErrHeader},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "dhcpd6.leases")
			source, err := New(Config{Leases: file, Report: func(*RecordError) {}})
			errtest.Must(t, err)
			source.claim(ipv6)
			sink := leasetest.NewSink(followNow)
			f := &follower{source: source, sink: sink}
			put := func(text string, leases int) {
				t.Helper()
				errtest.Must(t, os.WriteFile(file, []byte(text), 0o600))
				f.reportReadResult(f.readChanges(t.Context()))
				if got := sink.Seen(); len(got.Leases) != leases || len(got.Ends) != 0 {
					t.Errorf("%d leases, want %d; ends %v", len(got.Leases), leases, got.Ends)
				}
			}
			refused := func(leases int) {
				t.Helper()
				put(tc.text, leases)
				if c := source.Condition(); c.Trouble != "" {
					t.Errorf("trouble at once: %s", c.Trouble)
				}
				f.incompleteSince = f.incompleteSince.Add(-incompleteTimeout)
				err := f.readChanges(t.Context())
				if f.reportReadResult(err); !errors.Is(err, tc.want) || !strings.Contains(source.Condition().Trouble, tc.want.Error()) {
					t.Errorf("%v, trouble %q, want %v", err, source.Condition().Trouble, tc.want)
				}
			}
			refused(0)
			put(whole, 2)
			refused(2)
			put(whole, 2)
			errtest.Must(t, os.Remove(file))
			refused(2)
			put(whole+na('c', "c", "active", 2), 3)
			if c := source.Condition(); c.Trouble != "" {
				t.Errorf("trouble that is over: %s", c.Trouble)
			}
			errtest.Must(t, f.close())
		})
	}
}

// TestMemory: what dhcpd appends, and what is stated again, is of one memory. Another file, or something else in the file's place, is of
// another, and what it lacks has not ended for that.
func TestMemory(t *testing.T) {
	file := filepath.Join(t.TempDir(), "dhcpd6.leases")
	one, two, three := na('a', "a", "active", 1), na('b', "b", "active", 1), na('c', "c", "active", 2)
	appendTo(t, file, head+one+two)
	r := run(t, Config{Leases: file}, followNow)
	memory := r.sink.Seen().Begun.Memory
	expect := func(what string, why doorbell.Wakeup, same bool, leases int) {
		t.Helper()
		seen := r.look(why)
		if now := seen.Begun.Memory; now == 0 || (now == memory) != same || len(seen.Leases) != leases {
			t.Errorf("%s: memory %d after %d, %d leases, want %d", what, now, memory, len(seen.Leases), leases)
		}
		memory = seen.Begun.Memory
	}
	appendTo(t, file, three)
	expect("appended", doorbell.Changed, true, 3)
	expect("stated again", doorbell.Rung, true, 3)
	appendTo(t, file, na('c', "c", "released", 3))
	expect("released", doorbell.Changed, true, 2)
	errtest.Must(t, os.WriteFile(file, []byte(head+two+three+one+na('d', "d", "active", 3)), 0o600))
	expect("a longer copy in place", doorbell.Changed, false, 4)
	errtest.Must(t, os.WriteFile(file, []byte(head+two+one+na('d', "d", "active", 3)), 0o600))
	expect("a lease taken out", doorbell.Changed, true, 3)
	errtest.Must(t, os.WriteFile(file, []byte(head+na('d', "d", "active", 3)+one), 0o600))
	expect("another taken out, and the rest written in another order", doorbell.Changed, true, 2)
	appendTo(t, file, two+three)
	expect("appended", doorbell.Changed, true, 4)
	errtest.Must(t, os.WriteFile(file, []byte(head+na('d', "d", "active", 3)+one), 0o600))
	expect("cut short between two leases", doorbell.Changed, false, 4)
	errtest.Must(t, os.WriteFile(file, []byte(head+three+one), 0o600))
	expect("without the newest lease", doorbell.Changed, false, 4)
	errtest.Must(t, os.WriteFile(file, []byte(head+strings.Replace(two, "7200", "often", 1)+three+one), 0o600))
	expect("with a damaged lease", doorbell.Changed, false, 4)
	for what, text := range map[string]string{"dhcpd forgot the leases of a pool": head + one, "begun without leases": strings.Replace(head, "{", "|", 1)} {
		appendTo(t, file+".new", text)
		errtest.Must(t, os.Rename(file+".new", file))
		expect(what, doorbell.Changed, false, 4)
	}
}

// TestALongCopyInPlace is read when it has come to its end, although it is cut between two leases by chance.
func TestALongCopyInPlace(t *testing.T) {
	file := filepath.Join(t.TempDir(), "dhcpd6.leases")
	synctest.Test(t, func(t *testing.T) {
		source, err := New(Config{Leases: file})
		errtest.Must(t, err)
		f := &follower{source: source, sink: leasetest.NewSink(followNow)}
		appendTo(t, file, head+na('a', "a", "active", 1))
		looked := make(chan error)
		go func() { looked <- f.readChanges(t.Context()) }()
		<-time.After(stableReadPause / 2)
		appendTo(t, file, na('b', "b", "active", 1)[:50])
		if err := <-looked; !errors.Is(err, ErrCut) {
			t.Errorf("half a copy: %v", err)
		}
		appendTo(t, file, na('b', "b", "active", 1)[50:])
		errtest.Must(t, errors.Join(f.readChanges(t.Context()), f.close()))
		if seen := f.sink.(*leasetest.Sink).Seen(); seen.Resyncs != 1 || len(seen.Leases) != 2 {
			t.Errorf("%v", seen.Steps)
		}
	})
}
