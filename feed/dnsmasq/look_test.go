package dnsmasq

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/doorbell"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// deaf is a bell that never rings.
type deaf struct{}

func (deaf) Close() error { return nil }
func (deaf) Wait(ctx context.Context, _ <-chan struct{}, _ time.Duration) (doorbell.Wakeup, error) {
	<-ctx.Done()
	return doorbell.Late, ctx.Err()
}

const range4 = "dhcp-range=192.0.2.8,192.0.2.11,255.255.255.0\n"

// looker is a running IPv4 source that reads its files only for a look.
type looker struct {
	*Source
	t    *testing.T
	sink *leasetest.Sink
}

// newLooker starts a source in a bubble of synctest. DIR in config stands for the folder of the lease file, whose name is "leases".
func newLooker(t *testing.T, config, leases string, options ...func(*Source)) looker {
	dir := t.TempDir()
	source, err := New(Config{IPv4: true, Leases: filepath.Join(dir, "leases"), Config: filepath.Join(dir, "conf")})
	errtest.Must(t, err)
	source.newBell = func() bell { return deaf{} }
	for _, set := range options {
		set(source)
	}
	l := looker{source, t, leasetest.NewSink(time.Time{})}
	l.write(l.config.Config, strings.ReplaceAll(config, "DIR", dir))
	l.write(l.config.Leases, leases)
	done := make(chan error)
	go func() { done <- source.Run(t.Context(), l.sink) }()
	t.Cleanup(func() { <-done })
	return l
}

// write writes a file, with the bubble's time.
func (l looker) write(path, text string) {
	errtest.Must(l.t, errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Chtimes(path, time.Time{}, time.Now())))
}

// look reports whether a look proves the time at which it was asked for.
func (l looker) look() (feed.Proof, bool) {
	<-time.After(time.Millisecond) // so that the last proof is older
	asked := time.Now()
	p := l.Look(l.t.Context(), nil)
	return p, !p.Began.Before(asked)
}

func line4(host int) string { return fmt.Sprintf("0 02:00:5e:00:53:%02x 192.0.2.%d * *\n", host, host) }

func TestLookProvesOnlyAWholeFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLooker(t, range4, line4(8))
		block := line4(9) + strings.Repeat("\n", 4096-len(line4(9)))
		for _, step := range []struct {
			what, text string
			proves     bool
			leases     int
		}{
			{"the first file", line4(8), true, 1},
			{"a new lease", line4(9) + line4(8), true, 2},
			{"emptied for a write", "", false, 2},
			{"a block that ends with a line", block, false, 2},
			{"half a line", line4(10) + line4(9)[:9], false, 2},
			{"whole again", line4(10) + line4(9) + line4(8), true, 3},
		} {
			l.write(l.config.Leases, step.text)
			if p, proves := l.look(); proves != step.proves || len(l.sink.Seen().Leases) != step.leases {
				t.Errorf("%s: %+v, %q", step.what, p, l.sink.Seen().Steps)
			}
		}
		before, err := os.Stat(l.config.Leases)
		l.write(l.config.Leases, line4(11)+line4(9)+line4(8))
		errtest.Must(t, errors.Join(err, os.Chtimes(l.config.Leases, time.Time{}, before.ModTime())))
		if _, proves := l.look(); !proves || l.sink.Seen().Leases[netip.MustParsePrefix("192.0.2.11/32")].V4 == nil {
			t.Errorf("another lease, with the same size and time: %q", l.sink.Seen().Steps)
		}
		l.write(l.config.Leases, "")
		l.look()
		<-time.After(cutSettleTime)
		if _, proves := l.look(); !proves {
			t.Error("a file that stays empty proves nothing")
		}
		l.write(l.config.Config, strings.Replace(range4, "2.11", "2.15", 1))
		if _, proves := l.look(); !proves || fmt.Sprint(l.sink.Seen().Links[0].GetPools()) != "[192.0.2.8/29]" {
			t.Errorf("a wider range: %v", l.sink.Seen().Links)
		}
	})
}

func TestUnreadableLinesAreLeftOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLooker(t, range4, line4(8))
		for _, step := range []struct{ line, want, notice string }{
			{"360" + line4(9), "[192.0.2.9/32]", "1 lease is left out, and such an address does not count as free"}, // without a clock
			{"0 02:00:5e:00:53:09 192.0.2.9\n", "[invalid Prefix]", "no address counts as free"},
			{line4(9), "[]", ""},
		} {
			l.write(l.config.Leases, step.line+line4(8))
			p, proves := l.look()
			if notice := l.Condition().Notice; !proves || fmt.Sprint(p.LeftOut) != step.want || !strings.Contains(notice, step.notice) || step.notice == "" && notice != "" {
				t.Errorf("%s: %+v, %q", step.line, p, notice)
			}
		}
	})
}

func TestAnotherLeaseFile(t *testing.T) {
	for line, trouble := range map[string]string{"dhcp-leasefile=DIR/other": "/other", "leasefile-ro": "leasefile-ro", "dhcp-leasefile=DIR/./leases": ""} {
		synctest.Test(t, func(t *testing.T) {
			l := newLooker(t, line+"\n"+range4, line4(8))
			l.look()
			_, proves := l.look()
			c, seen, used := l.Condition(), l.sink.Seen(), trouble == ""
			if proves != used || (seen.Resyncs == 1) != used || !strings.Contains(c.Trouble, trouble) || c.Away == used ||
				errors.Is(CheckLeases(l.config.Leases, l.config.Config), ErrOrphan) == used {
				t.Errorf("%s: proves %v, %+v, %q", line, proves, c, seen.Steps)
			}
			if seen.Begun.Family != ingestv1.Family_FAMILY_IPV4 || len(seen.Links) != 1 || !used && len(seen.Steps) != 1 {
				t.Errorf("%s: the family and the links are not sent once: %+v", line, seen)
			}
			errtest.Must(t, os.Remove(l.config.Config))
			for range 5 {
				if _, proves := l.look(); proves && !used {
					t.Errorf("%s: the file proves when the configuration is gone", line)
				}
			}
		})
	}
}

func TestScriptReportsWhatTheFileLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, err := New(Config{IPv4: true, Leases: filepath.Join(t.TempDir(), "leases")})
		errtest.Must(t, err)
		l := looker{source, t, leasetest.NewSink(time.Time{})}
		f := &follower{source: source, sink: l.sink, resyncDue: true}
		look := func() feed.Proof {
			for range 2 {
				<-time.After(settleTime)
				errtest.Must(t, errors.Join(f.checkFile(t.Context()), f.resyncIfDue(t.Context())))
			}
			answer := make(chan feed.Proof, 1)
			f.looks = append(f.looks, answer)
			f.answerLooks(time.Now(), nil)
			return <-answer
		}
		defer f.closeFile()
		l.write(l.config.Leases, line4(8))
		look()
		e, err := parseEvent([]byte(`{"args":["add","02:00:5e:00:53:09","192.0.2.9"],"environment":{"DNSMASQ_LEASE_EXPIRES":"0"}}`))
		errtest.Must(t, errors.Join(err, f.handleEvent(t.Context(), delivery{e, time.Now(), make(chan error, 1)})))
		if p := look(); fmt.Sprint(p.LeftOut) != "[192.0.2.9/32]" {
			t.Errorf("after the event: %+v", p)
		}
		<-time.After(eventTimeout)
		if p, c := look(), l.Condition(); !p.Began.IsZero() || !c.Away || !strings.Contains(c.Trouble, "192.0.2.9") {
			t.Errorf("the file stays as it is: %+v, %+v", p, c)
		}
		l.write(l.config.Leases, line4(9)+line4(8))
		if p, c := look(), l.Condition(); p.Began.IsZero() || len(p.LeftOut) > 0 || c.Trouble != "" {
			t.Errorf("the file has the lease: %+v, %+v", p, c)
		}
	})
}

func TestOption82OfTheFileCountsOverTheScript(t *testing.T) {
	now, k := time.Unix(1_800_000_000, 0), newLeaseTable(func(error) {})
	e, err := parseEvent([]byte(`{"args":["add","02:00:5e:00:53:09","192.0.2.9"],"environment":{"DNSMASQ_LEASE_EXPIRES":"0","DNSMASQ_REMOTE_ID":"BU"}}`))
	errtest.Must(t, err)
	for hex, want := range map[string]string{"02:04:42:55:00:2a": "\x02\x04BU\x00*", "02:02:00:01:01:09:61": "\x02\x02\x00\x01"} {
		k.applyEvent(e, now)
		s := parseLeasesBy(parseLine4, []byte(line4(9)+"agent-info 192.0.2.9 "+hex+"\nvendorclass 192.0.2.9 61:3d:62\n"))
		d := k.applyFile(&s, true, now, now)
		k.applyEvent(e, now)
		if l := k.leases[e.lease.address]; len(d.changed) != 1 || l.info != want || l.vendor != "a=b" {
			t.Errorf("%s: %+v", hex, l)
		}
	}
}

func TestLongestLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pool = "dhcp-range=192.0.2.8,192.0.2.11,255.255.255.0"
		l := newLooker(t, range4, line4(8))
		for _, step := range []struct {
			config string
			want   uint32
		}{{pool, 3600}, {pool + ",2h", 7200}, {pool + ",infinite\ndhcp-host=02:00:5e:00:53:01,192.0.2.9,1w", 604800}} {
			l.write(l.config.Config, step.config)
			if l.look(); l.sink.Seen().Begun.LongestLease != step.want {
				t.Errorf("%s: %+v, want %d", step.config, l.sink.Seen().Begun, step.want)
			}
		}
	})
}
