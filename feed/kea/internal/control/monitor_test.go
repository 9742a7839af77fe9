package control

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestReloadCounter: each reload is counted once, however slow the answers around it are, and nothing else is counted.
func TestReloadCounter(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	upTo := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
	now := time.Unix(1_000_000, 0)
	loaded := now
	var c reloadCounter
	look := func(delay time.Duration) uint64 {
		asked := now
		answered := asked.Add(upTo(delay))
		now = answered.Add(upTo(delay))
		return c.note(7, asked, now, answered.Unix()-loaded.Unix())
	}
	for want := uint64(1); want < 1000; want++ {
		var got uint64
		for range 10 { // quick answers, for a second and a half
			got, now = look(time.Millisecond), now.Add(150*time.Millisecond)
		}
		if got != want {
			t.Fatalf("%d reloads were counted, want %d", got, want)
		}
		if got := look(3 * time.Second); got != want {
			t.Fatalf("a slow answer made %d reloads of %d", got, want)
		}
		loaded = now.Add(time.Second) // while the next command waits
		asked := now
		now = loaded.Add(upTo(3 * time.Second))
		c.note(7, asked, now, now.Unix()-loaded.Unix())
	}
}

// TestSlowClockIsNoReload: for a day, Kea's clock loses half a millisecond each second.
func TestSlowClockIsNoReload(t *testing.T) {
	var c reloadCounter
	begin := time.Unix(1_000_000, 0)
	for passed := time.Duration(0); passed < 24*time.Hour; passed += 10*time.Second + 37*time.Millisecond {
		now := begin.Add(passed)
		if got := c.note(7, now, now, int64((passed-passed/2000)/time.Second)); got != 1 {
			t.Fatalf("a reload after %v", passed)
		}
	}
}

// TestReloadsAfterSlowAnswers: a slow answer neither hides a later reload nor adds one.
func TestReloadsAfterSlowAnswers(t *testing.T) {
	var c reloadCounter
	at := func(seconds int64) time.Time { return time.Unix(1_000_000+seconds, 0) }
	for _, step := range []struct {
		what                      string
		pid, asked, received, ago int64
		want                      uint64
	}{
		{"the first answer", 7, 0, 0, 0, 1},
		{"a slow answer of a new process", 8, 1, 9, 1, 2},
		{"a quick one, which adds no reload", 8, 9, 9, 5, 2},
		{"a later reload, within the time that the slow one left open", 8, 10, 10, 2, 3},
		{"a late answer from before that reload", 8, 9, 11, 5, 3},
		{"the next answer, which adds no reload", 8, 12, 12, 4, 3},
	} {
		if got := c.note(step.pid, at(step.asked), at(step.received), step.ago); got != step.want {
			t.Errorf("%s: %d, want %d", step.what, got, step.want)
		}
	}
}

// slowKea answers after a delay. The id of its subnet is the number of its configuration.
type slowKea struct {
	started, loaded time.Time
	configuration   int
	delay           time.Duration
}

func (k *slowKea) roundTrip(_ context.Context, command []byte) (Answer, error) {
	<-time.After(k.delay) // simulates a slow Kea, in synctest's fake time
	if now := time.Now().Unix(); bytes.Contains(command, []byte("status-get")) {
		return Answer{Body: fmt.Appendf(nil, `{"result":0,"arguments":{"pid":7,"uptime":%d,"reload":%d}}`, now-k.started.Unix(), now-k.loaded.Unix())}, nil
	}
	return Answer{Body: fmt.Appendf(nil, `{"result":0,"arguments":{"Dhcp6":{"subnet6":[{"id":%d,"subnet":"2001:db8:1::/64"}]}}}`, k.configuration)}, nil
}

func (k *slowKea) closeIdle() {}

// TestStatementAfterAReload: Kea reloads twice within seconds, and the answers at the begin of the two statements do not show that. The second
// statement still has the new links, and a new memory: Kea may have lost leases.
func TestStatementAfterAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kea := &slowKea{started: time.Now(), loaded: time.Now(), configuration: 1}
		c := &Control{Config: ControlConfig{Timeout: DefaultTimeout}, transport: kea}
		monitor, links, memory := NewMonitor(c), LinkReader{Control: c, Logger: slog.New(slog.DiscardHandler)}, Memory{}
		look := func(delay time.Duration) string {
			kea.delay = delay
			news, err := monitor.Check(t.Context())
			errtest.Must(t, err)
			return news
		}
		statement := func(delay time.Duration) (begin input.Begin) {
			look(delay)
			kea.delay = 50 * time.Millisecond
			var err error
			if begin.Links, _, err = links.ReadCached(t.Context(), monitor.Last); err != nil {
				t.Fatal(err)
			}
			memory.Begin(&begin, monitor.Last, func() uint64 { return 0 })
			return begin
		}
		first := statement(900 * time.Millisecond)
		look(1100 * time.Millisecond)
		kea.loaded, kea.configuration = time.Now(), 2
		if news := look(100 * time.Millisecond); news != "Kea reloaded its configuration" {
			t.Fatalf("news %q", news)
		}
		second := statement(900 * time.Millisecond)
		if len(second.Links) != 1 || second.Links[0].Label != "subnet 2" {
			t.Errorf("links %v, want subnet 2", second.Links)
		}
		if second.Memory == first.Memory {
			t.Error("the memory is the same as before the reload")
		}
		if third := statement(900 * time.Millisecond); third.Memory != second.Memory {
			t.Error("another memory without a reload")
		}
	})
}
