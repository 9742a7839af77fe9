package kea

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// running runs a server until the test ends.
func running(t *testing.T, config ServerConfig) (*Server, *leasetest.Sink) {
	t.Helper()
	s, err := NewServer(config)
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
	k, now := newKea(t, map[string]any{"lease-database": map[string]any{"type": "memfile", "name": "moved.csv", "lfc-interval": 0}}), time.Now()
	written, copied := filepath.Join(k.dir, "moved.csv"), filepath.Join(t.TempDir(), "moved.csv")
	putFile(t, written, leaseLines(now, 1, 2))
	putFile(t, copied, leaseLines(now, 1))
	k.start()
	right, fed := running(t, ServerConfig{Leases: written, Control: k.asks()})
	waittest.Until(t, "the right file is compared", func() bool { return fed.Seen().Resyncs > 0 })
	wrong, _ := running(t, ServerConfig{Leases: copied, Control: k.asks()})
	waittest.Until(t, "the copy is trouble", func() bool { return strings.Contains(wrong.Condition().Trouble, copied+" lacks Kea's newest leases") })
	if trouble := right.Condition().Trouble; trouble != "" {
		t.Errorf("the right file: %s", trouble)
	}
	f, err := os.OpenFile(copied, os.O_APPEND|os.O_WRONLY, 0)
	errtest.Must(t, err)
	if _, err := f.WriteString(strings.TrimPrefix(leaseLines(now, 2), leaseHeader)); err != nil || f.Close() != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "a file that grows is Kea's", func() bool { return wrong.Condition().Trouble == "" })
}

// TestDefaultFileIsEvidence: where Kea cannot be asked, the file in Kea's default folder counts only if it was written later.
func TestDefaultFileIsEvidence(t *testing.T) {
	dir := t.TempDir()
	usual, moved := filepath.Join(dir, "leases.csv"), filepath.Join(t.TempDir(), "leases.csv")
	d := keaconfig.Database{Known: true, Name: "../../.." + usual} // relative, so Kea's default folder counts, and leads into this test's
	putFile(t, moved, leaseHeader)
	if err := d.CheckFile(moved); err != nil {
		t.Errorf("without the default file: %v", err)
	}
	putFile(t, usual, leaseHeader)
	for age, orphan := range map[time.Duration]bool{time.Hour: false, -time.Hour: true} {
		errtest.Must(t, os.Chtimes(usual, time.Time{}, time.Now().Add(-age)))
		if err := d.CheckFile(moved); errors.Is(err, ErrOrphan) != orphan {
			t.Errorf("the default file is %v old: %v", age, err)
		}
	}
}

// changingKea answers as a Kea 3 does that is never reloaded, with a configuration and a lease that a test sets.
type changingKea struct {
	began   time.Time
	subnets atomic.Int64 // they have the ids from 1 on
	leased  atomic.Int64 // the subnet of its lease
	granted atomic.Int64
	hashed  bool   // whether it has hashes of its configuration
	hooks   string // the value of hooks-libraries
}

func newChangingKea(t *testing.T, hashed bool, hooks string) (*changingKea, *control.Control) {
	k := &changingKea{began: time.Now(), hashed: hashed, hooks: hooks}
	k.subnets.Store(1)
	k.leased.Store(1)
	server := httptest.NewServer(k)
	t.Cleanup(server.Close)
	return k, newTestControl(t, control.ControlConfig{URL: server.URL})
}

func (k *changingKea) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var c recordedCommand
	if json.NewDecoder(r.Body).Decode(&c) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	arguments := fmt.Sprintf(`{"cumulative-assigned-nas":[[%d,"2026-01-01 00:00:00.000000"]]}`, k.granted.Load())
	switch c.Command {
	case "status-get":
		arguments = fmt.Sprintf(`{"pid":1,"uptime":%d,"reload":%[1]d}`, uptime(k.began))
	case "config-get", "config-hash-get":
		var subnets []string
		for i := range k.subnets.Load() {
			subnets = append(subnets, fmt.Sprintf(`{"id":%d,"subnet":"2001:db8:%[1]d::/64"}`, i+1))
		}
		hash := ""
		if k.hashed {
			hash = fmt.Sprintf(`"hash":"%d",`, len(subnets))
		}
		arguments = fmt.Sprintf(`{%s"Dhcp6":{"store-extended-info":true,"hooks-libraries":[%s],"subnet6":[%s]}}`, hash, k.hooks, strings.Join(subnets, ","))
	case "lease6-get-page":
		arguments = fmt.Sprintf(`{"leases":[{"ip-address":"2001:db8:%d::1","type":"IA_NA","duid":"00:03:00:01:02:01","iaid":1,"cltt":%d,"valid-lft":7200,`+
			`"preferred-lft":3600,"state":0,"subnet-id":%[1]d}]}`, k.leased.Load(), k.began.Unix())
	}
	_, _ = io.WriteString(w, `[{"result":0,"arguments":`+arguments+`}]`)
}

// TestLeaseOfANewSubnet: Kea gets a subnet without a reload. Its first lease has the links read again, and later ones do not.
func TestLeaseOfANewSubnet(t *testing.T) {
	t.Parallel()
	k, asked := newChangingKea(t, false, "")
	path := writeFile(t, "kea-leases6.csv", leaseLines(k.began, 1))
	s, sink := running(t, ServerConfig{Leases: path, Control: asked})
	waittest.Until(t, "the first comparison", func() bool { return sink.Seen().Resyncs > 0 })
	k.subnets.Store(2)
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
		s.kea.PollSoon.Raise()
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

// TestHashOfTheConfiguration: since Kea 2.4 a change is noticed without any lease.
func TestHashOfTheConfiguration(t *testing.T) {
	t.Parallel()
	k, asked := newChangingKea(t, true, "")
	b := &book{}
	follow(t, pages.PageReaderConfig{Kea: stateOf(asked)}, b)
	b.complete(t, 1)
	k.subnets.Store(3)
	b.complete(t, 2)
	if n := get(b, func() int { return len(b.links) }); n != 3 {
		t.Errorf("%d links, want 3", n)
	}
}

// TestPushesThatDoNotCome: Kea's configuration says so, or Kea has given leases since the last push. Then its leases are read every minute.
func TestPushesThatDoNotCome(t *testing.T) {
	t.Parallel()
	const off = `{"parameters":{"high-availability":[{"send-lease-updates": false}]}}`
	for _, hooks := range []string{off, strings.Replace(off, "false", "true", 1)} {
		k, asked := newChangingKea(t, false, hooks)
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		errtest.Must(t, err)
		defer listener.Close()
		s, err := NewServer(ServerConfig{Control: asked, Push: listener, Resync: time.Hour})
		errtest.Must(t, err)
		reader := s.sender.NewRun(t.Context(), nowhere{}).Lister.Reader.(*pages.PageReader)
		for i, step := range []struct {
			happens func()
			silent  bool
		}{
			{func() {}, false},
			{func() { k.granted.Add(1) }, true},
			{func() {}, true},
			{func() { k.granted.Add(1); s.report.Pushed.Add(1) }, false},
		} {
			step.happens()
			errtest.Must(t, reader.Resync(t.Context(), "a test", discard))
			c := s.Condition()
			if strings.Contains(c.Trouble, `"send-lease-updates": false`) != (hooks == off) || strings.Contains(c.Notice, "no push has come") != (step.silent && hooks != off) ||
				(reader.Interval() == time.Minute) != (step.silent || hooks == off) {
				t.Errorf("%s, step %d: %+v, every %v", hooks, i, c, reader.Interval())
			}
		}
		file := writeFile(t, "kea.conf", `{"Dhcp6":{"hooks-libraries":[`+hooks+"] // "+off+"\n}}")
		for _, err := range []error{CheckPush(t.Context(), asked, ""), CheckPush(t.Context(), nil, file)} {
			if errors.Is(err, ErrNoUpdates) != (hooks == off) {
				t.Errorf("%s: check: %v", hooks, err)
			}
		}
	}
}

// TestGrantWithoutALine: Kea gives a lease and the file does not grow, so its list is read at once, but only once a minute.
func TestGrantWithoutALine(t *testing.T) {
	k, asked := newChangingKea(t, false, "")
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
			k.granted.Add(1)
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
	text, at := leaseLines(time.Now(), 1, 2, 3, 4, 5), time.Now().Unix()-100
	for _, l := range []struct{ host, valid, preferred, state int64 }{
		{1, 0, 0, record.StateReleased}, {1, 0, 0, record.StateReclaimed},
		{2, 7200, 3600, record.StateReclaimed},
		{3, 7200, 3600, record.StateReclaimed}, {3, 0, 3600, record.StateReclaimed},
		{4, 7200, 3600, record.StateRegistered},
	} {
		text += fmt.Sprintf("2001:db8:1::%d,00:03:00:01:02:0%[1]d,%d,%d,1,%d,0,1,128,0,0,,,%d,,,\n", l.host, l.valid, at+l.valid, l.preferred, l.state)
	}
	_, sink := running(t, ServerConfig{Leases: writeFile(t, "kea-leases6.csv", text)})
	waittest.Until(t, "a full statement", func() bool { return sink.Seen().Resyncs > 0 })
	want := "begin links=false, upsert 2001:db8:1::5/128, REASON_DELETED 2001:db8:1::1/128, REASON_DELETED 2001:db8:1::4/128, end"
	if got := strings.Join(sink.Seen().Steps, ", "); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}
