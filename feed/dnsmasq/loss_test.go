package dnsmasq

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestWhatDnsmasqForgot: a lease that the file lacks has ended if dnsmasq went on writing it, and is kept if it may have forgotten it.
func TestWhatDnsmasqForgot(t *testing.T) {
	now := time.Now().Unix()
	server := func(n int) string { return fmt.Sprintf("duid 00:01:0%d\n", n) }
	lease := func(n int, expires int64) string {
		return fmt.Sprintf("%d %d 2001:db8::%x * 00:02:00:0%x\n", expires, n, n, n)
	}
	one, two, later := lease(1, now+3600), lease(2, now+3600), lease(3, now+3700)+lease(4, now+3800)
	former := func(left int64) string { // of the client that had the second address before
		return strings.Replace(lease(2, now+left), "00:02:00", "00:02:01", 1)
	}
	inPlace := func(path, text string) error { return os.WriteFile(path, []byte(text), 0o600) }
	replace := func(path, text string) error {
		if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
			return err
		}
		return os.Rename(path+".new", path)
	}
	again := func(path, text string) error { // which may give the new file the number of the old one
		if err := os.Remove(path); err != nil {
			return err
		}
		return inPlace(path, text)
	}
	for name, tc := range map[string]struct {
		before, after string
		write         func(path, text string) error
		forgot        bool
		leases        int
	}{
		"released":                         {one + two, one, inPlace, false, 1},
		"the newest released":              {one + two + lease(3, now+3700), one + two, inPlace, false, 2},
		"the last one released":            {one, "", inPlace, false, 0},
		"run out":                          {one + lease(2, now-1), one, replace, false, 1},
		"another client has the address":   {one, strings.Replace(one, "00:02:00", "00:02:01", 1), replace, false, 1},
		"a copy of the file":               {one + two, one + two + later, replace, false, 4},
		"begun without leases":             {one + two, "another server", inPlace, true, 2},
		"and one client is back":           {one + two, "another server" + lease(1, now+9000), inPlace, true, 2},
		"and has its lease for ever again": {lease(1, 0) + two, "another server" + lease(1, 0), inPlace, true, 2},
		"a file without leases":            {one + two, "", replace, true, 2},
		"a file without leases, removed":   {one, "", again, true, 1},
		"all are gone at once":             {one + two, "", inPlace, true, 2},
		"a backup in place":                {lease(1, now+5000) + two + lease(3, now+3600), one + two, inPlace, true, 3},
		"a backup has an earlier client":   {one + two, one + former(3000), inPlace, true, 2},
		"and lacks one":                    {lease(3, now+3700) + two + one, former(3000) + one, inPlace, true, 3},
		"whose lease has run out":          {lease(3, now+3700) + two + one, former(-100) + one, inPlace, true, 3},
		"a backup lacks two far apart":     {lease(4, now+3800) + two + lease(3, now+3700) + one, two + one, inPlace, true, 4},
		"two far apart are released":       {lease(4, now+3500) + two + lease(3, now+3400) + one, two + one, inPlace, false, 2},
		"a line taken out by an editor":    {one + two + lease(3, now+3600), one + lease(3, now+3600), replace, false, 2},
		"the last line taken out":          {one + two, one, replace, true, 2},
		"half a copy in place":             {one + two + later, one + two, inPlace, true, 4},
		"the other half":                   {later + one + two, one + two, inPlace, true, 4},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "leases")
			source, err := New(Config{Leases: path})
			errtest.Must(t, err)
			sink := leasetest.NewSink(time.Time{})
			f := &follower{source: source, sink: sink, resyncDue: true}
			defer f.closeFile()
			believe := func() leasetest.Seen {
				t.Helper()
				errtest.Must(t, f.checkFile(t.Context()))
				f.readAt = f.readAt.Add(-settleTime)
				errtest.Must(t, f.checkFile(t.Context()))
				if f.resyncDue {
					errtest.Must(t, f.resync(t.Context()))
				}
				return sink.Seen()
			}
			errtest.Must(t, inPlace(path, server(1)+tc.before))
			before := believe()
			if rest, another := strings.CutPrefix(tc.after, "another server"); another {
				errtest.Must(t, tc.write(path, server(2)+rest))
			} else {
				errtest.Must(t, tc.write(path, server(1)+tc.after))
			}
			after := believe()
			if changed := after.Begun.Memory != before.Begun.Memory; changed != tc.forgot || len(after.Leases) != tc.leases || tc.forgot && len(after.Ends) > 0 {
				t.Errorf("memory %d after %d, %d leases, want %d; %v", after.Begun.Memory, before.Begun.Memory, len(after.Leases), tc.leases, after.Steps)
			}
			for key, l := range after.Leases { // with another memory the newest transaction counts, so the cluster keeps the end that it knows
				b, known := before.Leases[key]
				if known && tc.forgot && l.GetStamp()+l.GetValid() < b.GetStamp()+b.GetValid() && !l.Transaction.Before(b.Transaction.Add(-time.Second)) {
					t.Errorf("%v ends earlier: %v, was %v", key, l, b)
				}
			}
		})
	}
}

// TestAgentAndDnsmasqBeginAgain: the state file tells that dnsmasq is another, so that a lease for ever does not look as it was.
func TestAgentAndDnsmasqBeginAgain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state")
	for i, same := range []bool{true, true, false} {
		server := "00:01"
		if !same {
			server = "00:02"
		}
		m, held, err := openJournal(path)
		errtest.Must(t, err)
		k := newLeaseTable(func(err error) { errtest.Must(t, err) })
		k.journal, k.leases, k.server = m, held, m.server.duid
		s := parseLeases(fmt.Appendf(nil, "duid %s\n0 7 %v * 00:02\n", server, knownAddress))
		k.applyFile(&s, true, at(int64(i)), at(int64(i)))
		if got, want := k.leases[knownAddress].transaction, int64(knownStart); (got == want) != same {
			t.Errorf("run %d: transaction %d", i, got)
		}
		errtest.Must(t, m.close())
	}
}

// TestYesterdaysFile: dnsmasq writes after each client's message, so the newest clients do not all leave at once.
func TestYesterdaysFile(t *testing.T) {
	text := "duid 00:01\n"
	files := []parsedFile{}
	for n := range 5 {
		files = append(files, parseLeases([]byte(text)))
		text += fmt.Sprintf("%d %d 2001:db8::%x * 00:02:00:0%x\n", knownStart+7200+n, n, n+1, n)
	}
	for back, forgot := range map[int]bool{3: false, 2: true, 0: true} {
		k := newLeaseTable(func(err error) { errtest.Must(t, err) })
		for n := range files {
			k.applyFile(&files[n], true, at(int64(n)), at(int64(n)))
		}
		if d := k.applyFile(&files[back], true, at(9), at(9)); d.mayHaveLost != forgot || (len(d.ended) > 0) == forgot {
			t.Errorf("back to %d of %d leases: %+v", back, len(files)-1, d)
		}
	}
}

// TestLeaseEndsEarlier: if dnsmasq begins again with an older file, clients still have the leases that they got since. If the file is not an older one,
// the client has renewed, and its lease is shorter now.
func TestLeaseEndsEarlier(t *testing.T) {
	const hour = 3600
	file := func(first, second int64) *parsedFile { // when the leases of two clients end
		s := parseLeases(fmt.Appendf(nil, "duid 00:01\n%d 7 %v * 00:02\n%d 8 2001:db8::2 * 00:03\n", first, knownAddress, second))
		return &s
	}
	none := parseLeases([]byte("duid 00:01\n"))
	ends := func(hours int64) int64 { return knownStart + hours*hour }
	for name, tc := range map[string]struct {
		before []*parsedFile // one an hour
		after  *parsedFile
		away   bool // the agent was, before the last file
		older  bool
	}{
		"an older file":                        {[]*parsedFile{&none, file(ends(25), ends(25)), file(ends(26), ends(26))}, file(ends(25), ends(25)), false, true},
		"after the agent was away":             {[]*parsedFile{&none, file(ends(25), ends(25)), file(ends(26), ends(26))}, file(ends(25), ends(25)), true, true},
		"after dnsmasq had lost its leases":    {[]*parsedFile{&none, file(ends(25), ends(25)), file(ends(26), ends(26)), &none}, file(ends(25), ends(25)), false, true},
		"one has not renewed since":            {[]*parsedFile{&none, file(ends(25), ends(25)), file(ends(26), ends(25))}, file(ends(25), ends(25)), false, true},
		"the agent has just begun":             {[]*parsedFile{file(ends(25), ends(25))}, file(ends(24), ends(25)), false, true},
		"the lease had no end":                 {[]*parsedFile{&none, file(0, ends(25))}, file(ends(24), ends(25)), false, true},
		"renewed, and shorter":                 {[]*parsedFile{&none, file(ends(25), ends(25)), file(ends(25), ends(26))}, file(ends(4), ends(26)), false, false},
		"renewed, and shorter, without agent":  {[]*parsedFile{&none, file(ends(25), ends(25)), file(ends(25), ends(26))}, file(ends(4), ends(26)), true, false},
		"renewed, and no longer without end":   {[]*parsedFile{&none, file(0, ends(25)), file(0, ends(26))}, file(ends(4), ends(26)), false, false},
		"renewed, the other one before it too": {[]*parsedFile{&none, file(ends(25), ends(25)), file(ends(25), ends(26)), file(ends(4), ends(26))}, file(ends(4), ends(5)), false, false},
	} {
		k, known := newLeaseTable(func(err error) { errtest.Must(t, err) }), map[netip.Addr]lease{}
		for n, s := range tc.before {
			k.applyFile(s, true, at(int64(n)*hour), at(int64(n)*hour))
			maps.Copy(known, k.leases)
		}
		k.fileWasRead = !tc.away
		now := at(int64(len(tc.before)) * hour)
		d := k.applyFile(tc.after, true, now, now)
		if d.mayHaveLost != tc.older || len(d.changed) == 0 {
			t.Errorf("%s: %+v", name, d)
		}
		for _, l := range d.changed {
			if h := known[l.address]; tc.older && l.transaction >= h.transaction || !tc.older && l.transaction != now.Unix() {
				t.Errorf("%s: %+v after %+v", name, l, h)
			}
		}
	}
}

// TestWhatIsGuessedProvesNothing: all leases that were there when the agent started seem to have the same age. After dnsmasq got a backup, this must
// not look as if it still had the newest of them.
func TestWhatIsGuessedProvesNothing(t *testing.T) {
	file := func(server string, clients ...int) *parsedFile {
		text := "duid " + server + "\n"
		for _, n := range clients {
			text += fmt.Sprintf("%d %d 2001:db8::%x * 00:02:00:0%x\n", knownStart+7200+n, n, n, n)
		}
		s := parseLeases([]byte(text))
		return &s
	}
	k := newLeaseTable(func(err error) { errtest.Must(t, err) })
	stamp := func(n int) uint32 {
		l := k.leases[netip.MustParseAddr(fmt.Sprintf("2001:db8::%x", n))]
		return k.upsert(&l, 0).GetUpsert().GetStamp()
	}
	k.applyFile(file("00:01", 1, 2), true, at(0), at(0))
	k.applyFile(file("00:01", 1, 2, 3), true, at(5), at(5))
	guessed, known := stamp(1), stamp(3)
	if d := k.applyFile(file("00:02", 1, 3), true, at(9), at(9)); !d.mayHaveLost || stamp(1) == guessed || stamp(3) != known {
		t.Errorf("stamps %d and %d after %d and %d; %+v", stamp(1), stamp(3), guessed, known, d)
	}
}

// TestScriptSaysWhatEnded: two clients release their leases at once, which looks like a file that was cut short. But dnsmasq's script tells of them,
// before the file is read or after.
func TestScriptSaysWhatEnded(t *testing.T) {
	text := "duid 00:01\n"
	var gone []event
	short := parseLeases([]byte(text + fmt.Sprintf("%d 1 2001:db8::1 * 00:02:00:01\n", knownStart+7200)))
	for n := 1; n < 4; n++ {
		line := fmt.Sprintf("%d %d 2001:db8::%x * 00:02:00:0%x\n", knownStart+7200, n, n, n)
		if text += line; n > 1 {
			l, _, err := parseLine(strings.TrimSpace(line))
			errtest.Must(t, err)
			gone = append(gone, event{lease: l, gone: true})
		}
	}
	full := parseLeases([]byte(text))
	for _, before := range []int{2, 1, 0} {
		k := newLeaseTable(func(err error) { errtest.Must(t, err) })
		k.applyFile(&full, true, at(0), at(0))
		for _, e := range gone[:before] {
			if _, ended := k.applyEvent(e, at(10)); ended != nil {
				t.Errorf("%v has ended before the file lacks it", ended)
			}
		}
		d := k.applyFile(&short, true, at(10), at(10))
		ends := len(d.ended)
		for _, e := range gone[before:] {
			if _, ended := k.applyEvent(e, at(11)); ended != nil {
				ends++
			}
		}
		if ends != 2 || d.mayHaveLost != (before == 0) {
			t.Errorf("%d ends, %d of them told before the file; %+v", ends, before, d)
		}
	}
}

// TestEndWhileTheAgentWasAway: with a state file the agent knows what dnsmasq had, and tells the end of a missing lease although its statement has a
// new memory. If several clients are missing, dnsmasq may have lost the rest of its file.
func TestEndWhileTheAgentWasAway(t *testing.T) {
	in := t.TempDir()
	config := Config{Leases: filepath.Join(in, "leases"), State: filepath.Join(in, "state")}
	expires := time.Now().Unix() + 3600
	put := func(age time.Duration, numbers ...int) {
		text := "duid 00:01\n"
		for _, n := range numbers {
			text += fmt.Sprintf("%d %d 2001:db8::%x * 00:02:00:0%x\n", expires, n, n, n)
		}
		written := time.Now().Add(-age)
		errtest.Must(t, errors.Join(os.WriteFile(config.Leases, []byte(text), 0o600), os.Chtimes(config.Leases, written, written)))
	}
	run := func(leases int) leasetest.Seen {
		t.Helper()
		source, err := New(config)
		errtest.Must(t, err)
		sink, done := leasetest.NewSink(time.Time{}), make(chan struct{})
		ctx, cancel := context.WithCancel(t.Context())
		go func() { defer close(done); _ = source.Run(ctx, sink) }() // its error is the end of ctx
		defer func() { cancel(); <-done }()
		errtest.Must(t, sink.Await(t.Context(), "a full statement", func(s leasetest.Seen) bool { return s.Resyncs > 0 && len(s.Leases) == leases }))
		return sink.Seen()
	}
	put(10*time.Minute, 1, 2, 3, 4)
	run(4)
	put(0, 1, 3, 4)
	if seen := run(3); len(seen.Ends) != 1 || seen.Ends[0].GetIaid() != 2 || seen.Ends[0].GetAgeMs() < (9*time.Minute).Milliseconds() {
		t.Errorf("ends %v, want that of 2, before another server can have given it a lease", seen.Ends)
	}
	put(0, 1) // as dnsmasq writes it after a power failure has cut its file
	if seen := run(1); len(seen.Ends) != 0 {
		t.Errorf("ends %v of leases that dnsmasq may have lost", seen.Ends)
	}
}

// TestEndReportedAfterTheFileLackedTheLease: dnsmasq's script tells late that a lease ended which was missing before. Another server may have given it by then.
func TestEndReportedAfterTheFileLackedTheLease(t *testing.T) {
	source, err := New(Config{Leases: "leases"})
	errtest.Must(t, err)
	f := &follower{source: source, sink: leasetest.NewSink(at(600))}
	e := eventOf(true, knownStart+7200, 7200)
	l := e.grantedLease(at(0))
	source.known.missing[l.address] = missingLease{lease: l, noticed: at(590), kept: true}
	errtest.Must(t, f.handleEvent(t.Context(), delivery{event{lease: l, gone: true}, at(600), make(chan error, 1)}))
	if ends := f.sink.(*leasetest.Sink).Seen().Ends; len(ends) != 1 || ends[0].GetAgeMs() != 595_000 {
		t.Errorf("ends %v, want one of 595 s ago", ends)
	}
}

// TestScriptReportsAnEndLate: dnsmasq's script tells the end of a lease which the client got again, or which a file lacks that was read in a hurry. Then the file
// is cut, and lacks two other clients as well.
func TestScriptReportsAnEndLate(t *testing.T) {
	const expires = knownStart + 7200
	file := func(text string, last int64) *parsedFile {
		for n := 2; n < 4; n++ {
			text += fmt.Sprintf("%d %d 2001:db8::%x * 00:02:0%x\n", expires, n, n+1, n)
		}
		s := parseLeases(fmt.Appendf(nil, "%s%d 7 %v * 00:02\n", text, last, knownAddress))
		return &s
	}
	const first = "duid 00:01\n1795007200 1 2001:db8::2 * 00:02:01\n"
	short := parseLeases([]byte(first))
	del := func(expires int64) event {
		e := eventOf(false, expires, 0)
		e.gone = true
		return e
	}
	for name, tc := range map[string]struct {
		before  int64 // when the lease expires that the agent knows
		happens func(k *leaseTable)
		ended   bool
	}{
		"nothing else":           {expires, func(k *leaseTable) { k.applyEvent(del(expires), at(10)) }, true},
		"a file read in a hurry": {expires, func(k *leaseTable) { k.applyEvent(del(expires), at(10)); k.applyFile(&short, false, at(11), at(10)) }, true},
		"the file has a new one": {expires + 9, func(k *leaseTable) { k.applyEvent(del(expires), at(10)) }, false},
		"the script tells of a new one": {expires, func(k *leaseTable) {
			k.applyEvent(del(expires), at(10))
			k.applyEvent(eventOf(true, expires+9, 7200), at(10))
		}, false},
		"the file has one for ever again": {0, func(k *leaseTable) { k.applyEvent(del(0), at(10)); k.applyFile(file(first, 0), true, at(11), at(10)) }, false},
	} {
		k := newLeaseTable(func(err error) { errtest.Must(t, err) })
		k.applyFile(file(first, tc.before), true, at(9), at(9))
		tc.happens(k)
		d := k.applyFile(&short, true, at(12), at(12))
		if !d.mayHaveLost || len(d.ended) > 1 || (len(d.ended) == 1) != tc.ended {
			t.Errorf("%s: %+v", name, d)
		}
		if _, ended := k.applyEvent(del(tc.before-1), at(13)); ended != nil && tc.before > 0 {
			t.Errorf("%s: the end of an earlier lease has ended %+v", name, ended)
		}
	}
}

// TestReplacedIPv4File: a lease that is missing in the middle of a new file looks like a release, but dnsmasq never replaces its file.
func TestReplacedIPv4File(t *testing.T) {
	path, expires := filepath.Join(t.TempDir(), "leases"), time.Now().Unix()+3600
	source, err := New(Config{Leases: path, IPv4: true})
	errtest.Must(t, err)
	sink := leasetest.NewSink(time.Time{})
	f := &follower{source: source, sink: sink, resyncDue: true}
	defer f.closeFile()
	replace := func(clients ...int) leasetest.Seen {
		var text []byte
		for _, n := range clients {
			text = fmt.Appendf(text, "%d 02:00:00:00:00:0%d 192.0.2.%[2]d * *\n", expires, n)
		}
		errtest.Must(t, os.WriteFile(path+".new", text, 0o600))
		errtest.Must(t, os.Rename(path+".new", path))
		errtest.Must(t, f.checkFile(t.Context()))
		f.readAt = f.readAt.Add(-cutSettleTime)
		errtest.Must(t, f.checkFile(t.Context()))
		errtest.Must(t, f.resyncIfDue(t.Context()))
		return sink.Seen()
	}
	before := replace(1, 2, 3)
	if after := replace(1, 3); after.Begun.Memory == before.Begun.Memory || len(after.Leases) != 3 {
		t.Errorf("memory %d after %d, %d leases, want 3; %v", after.Begun.Memory, before.Begun.Memory, len(after.Leases), after.Steps)
	}
}
