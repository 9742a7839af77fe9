package upstream

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestWhatAServerMayHaveLost is not reported as ended: the newest bindings of a run, whether one client misses them or several.
func TestWhatAServerMayHaveLost(t *testing.T) {
	for name, tc := range map[string]struct {
		clients []uint64 // of the bindings of run 1 that are missing; the transaction of the first was at 1, of the next at 2, …
		proofs  map[uint32]int64
		want    int
	}{
		"nothing is missing":            {nil, map[uint32]int64{1: 9}, 0},
		"one client's, without a proof": {[]uint64{7}, nil, 0},
		"one client's, as new":          {[]uint64{7}, map[uint32]int64{1: 1}, 0},
		"one client's, not much older":  {[]uint64{7}, map[uint32]int64{1: 1 + lossMargin}, 0},
		"one client's, older":           {[]uint64{7, 7}, map[uint32]int64{1: 3 + lossMargin}, 2},
		"several clients', one older":   {[]uint64{7, 8}, map[uint32]int64{1: 2 + lossMargin}, 1},
		"a proof of another run":        {[]uint64{7}, map[uint32]int64{2: 99}, 0},
	} {
		known := newTable(10)
		for i, client := range tc.clients {
			p := keyOf(netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 1, 15: byte(i)}), 128), false)
			known.entries[p] = entry{client: client, last: int64(i + 1), valid: 3600, resync: 1, run: 1}
		}
		known.entries[keyOf(netip.MustParsePrefix("2001:db8::/56"), true)] = entry{client: 9, last: 5, valid: 3600, resync: 2}
		if got := known.released(2, tc.proofs); len(got) != tc.want {
			t.Errorf("%s: %v, want %d", name, got, tc.want)
		}
	}
}

// TestServerLosesItsNewestLease has a server begin again with a backup that is a few minutes old: only the newest client is missing. It is online, so
// its lease stays. An older one that is missing, too, has ended.
func TestServerLosesItsNewestLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stage := newStage(t, map[string][]script{"a": {answer(1000, with(of("c", 900), na, 5000, 9000), with(of("d", 500), nb, 5000, 9000), with(of("e", 10), far, 5000, 9000))}})
		config := twoRelays
		config.RelayIDs, config.Every = config.RelayIDs[:1], 10*time.Minute
		s, m := stage.source(config, "a"), newModel(t)
		ctx := run(t, s, m)
		m.until(ctx, "the leases are there", func() bool { return m.has(na, nb, far) && m.ends() == 1 })
		stage.add("a", answer(1600, with(of("d", 1100), nb, 4400, 8400)))
		m.until(ctx, "the next statement has ended", func() bool { return m.ends() == 2 })
		m.mu.Lock()
		defer m.mu.Unlock()
		if !m.has(nb, far) {
			t.Errorf("stated %q", m.lines)
		}
	})
}

// TestMissingLeaseEndsNoNewerOne: a client moves to another server and keeps its lease, which its former server then no longer lists. That end is dated before
// the transaction, so it loses against what another source says of this transaction or a newer one.
func TestMissingLeaseEndsNoNewerOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, d := with(of("c", 20), na, 5000, 9000), with(of("d", 0), nb, 5000, 9000)
		stage := newStage(t, map[string][]script{"a": {answer(100, c, d), answer(100), answer(100, c, d)}})
		config := twoRelays
		config.Every = 10 * time.Minute
		s, m := stage.source(config, "a"), newModel(t)
		ctx, begun := run(t, s, m), time.Now()
		var granted int64
		m.until(ctx, "the lease is there", func() bool {
			granted = m.held[keyOf(netip.PrefixFrom(na, 128), false)].last
			return m.has(na, nb) && m.ends() == 1
		})
		later := func(p *peer) {
			since := int(time.Since(begun) / time.Second)
			answer(uint32(100+since), with(of("d", uint32(since)), nb, 5000-since, 9000-since))(p)
		}
		stage.add("a", later, answer(700), later)
		m.until(ctx, "the lease has ended", func() bool { return m.has(nb) && m.ends() == 2 })
		if m.mu.Lock(); m.ended >= granted || m.ended < granted-5000 {
			t.Errorf("ended at %d, %d ms after the client's last transaction", m.ended, m.ended-granted)
		}
		m.mu.Unlock()
	})
}

// TestUpstreamClockSetForward ends no lease that has run out only by that clock.
func TestUpstreamClockSetForward(t *testing.T) {
	for name, tc := range map[string]struct {
		forward uint32
		ends    int
	}{"by an hour": {3600, 0}, "not at all: the client has released it": {0, 1}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stage := newStage(t, map[string][]script{"a": {answer(100, with(of("c", 100), na, 2900, 2900), with(of("d", 0), nb, 90000, 90000))}})
				config := twoRelays
				config.RelayIDs, config.Every = config.RelayIDs[:1], 10*time.Minute
				s, m := stage.source(config, "a"), newModel(t)
				ctx := run(t, s, m)
				m.until(ctx, "the leases are there", func() bool { return m.ends() == 1 })
				since := 600 + tc.forward
				stage.add("a", answer(100+since, with(of("d", since), nb, int(90000-since), int(90000-since))))
				m.until(ctx, "the next statement has ended", func() bool { return m.ends() == 2 })
				m.mu.Lock()
				defer m.mu.Unlock()
				ends := 0
				for _, l := range m.lines {
					ends += strings.Count(l, " is not ")
				}
				if ends != tc.ends || m.stepped != 1-tc.ends {
					t.Errorf("%d ends stated, a clock was set %d times: %q", ends, m.stepped, m.lines)
				}
			})
		})
	}
}
