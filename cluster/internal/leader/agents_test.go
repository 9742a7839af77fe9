package leader

import (
	"cmp"
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// afterOutage is the state machine of a leader. Its newest entry is from before the outage.
type afterOutage struct {
	Machine
	store *store.Store
	clock binding.Time
	ended binding.Time            // when a leader last ended leases; 0: not known
	last  map[string]binding.Time // when each source sent its newest batch
}

// Sources is what is known of the sources.
func (s *afterOutage) Sources() (out []fsm.SourceState) {
	for name, at := range s.last {
		out = append(out, fsm.SourceState{Name: name, LastBatch: at, Bindings: 1, Epochs: []fsm.EpochState{{Epoch: 1}}})
	}
	return out
}

// View is the state after the newest entry.
func (s *afterOutage) View() *store.View { return s.store.View() }

// Clock is that of the newest entry.
func (s *afterOutage) Clock() binding.Time { return s.clock }

// Ended is when a leader last ended leases.
func (s *afterOutage) Ended() binding.Time { return s.ended }

// newAfterOutage is a state machine in which each source has a lease for an hour.
func newAfterOutage(sources ...string) *afterOutage {
	s := &afterOutage{store: store.New(), clock: binding.FromWall(time.Now()), last: map[string]binding.Time{}}
	for i, name := range sources {
		s.last[name] = 0
		s.store.Apply(store.Batch{Index: uint64(i + 1), Clock: s.clock, Source: name, Changes: []binding.Change{{Event: binding.Upsert, Binding: binding.Binding{
			Kind: binding.NA, Prefix: netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 1, 15: byte(i + 1)}), 128), DUID: []byte{0, 3, 0, 1, byte(i)},
			IAID: 1, Preferred: 1800, Valid: 3600, LastTransaction: s.clock}}}})
	}
	return s
}

// recover changes the state as a recovery of the cluster does: the history of changes begins again at the given time.
func (s *afterOutage) recover(at binding.Time) {
	s.store.BeginHistory(at)
	s.ended = cmp.Or(s.ended, s.clock)
}

// usual has the limits of cluster.DefaultConfig.
func usual() Config {
	return Config{OutageGap: time.Minute, AwaitAgents: 5 * time.Minute, AwaitBatch: 3 * time.Minute, AwaitNews: 5 * time.Minute}
}

// newLeader is a leader whose monotonic clock the test moves.
type newLeader struct {
	*sources
	awaited
	at    time.Duration
	feeds func(source string) (connected, current bool)
}

func leaderAt(s *afterOutage, now binding.Time, feeds func(source string) (connected, current bool)) *newLeader {
	n := &newLeader{sources: &sources{cfg: usual(), sm: s}, at: time.Hour, feeds: feeds}
	n.awaited = n.toAwait(now, n.at, true)
	return n
}

// leaderAfterRecovery recovers the state s two hours after its newest log entry, and returns the first leader after that recovery.
func leaderAfterRecovery(s *afterOutage, feeds func(source string) (connected, current bool)) *newLeader {
	s.recover(s.clock.Add(2 * time.Hour))
	return leaderAt(s, s.clock.Add(2*time.Hour), feeds)
}

func (n *newLeader) verdict(w *agentWait) string { return w.verdict(n.at, n.feeds) }

func noFeeders(string) (connected, current bool) { return false, false }

// TestWaitForAgentsWithALateClock: the leader knew the time only after the first entry of its term, and has proposed nothing since.
func TestWaitForAgentsWithALateClock(t *testing.T) {
	s := newAfterOutage("kea")
	n := leaderAfterRecovery(s, func(string) (bool, bool) { return true, false })
	if why := n.verdict(n.agents); why != "" {
		t.Errorf("the leader does not wait: %s", why)
	}
}

// TestWaitForMillionsOfLeases: the leader waits for an agent for as long as it sends batches, within a limit.
func TestWaitForMillionsOfLeases(t *testing.T) {
	s := newAfterOutage("kea")
	n := leaderAfterRecovery(s, func(string) (bool, bool) { return true, false })
	n.cfg.AwaitAgents = 30 * time.Second // the leader gives up on nobody before
	s.clock = s.clock.Add(2 * time.Hour)
	for _, tc := range []struct {
		waited, silent time.Duration
		want           bool
	}{
		{4 * time.Minute, time.Second, true},
		{4 * time.Minute, 3 * time.Minute, false},
		{2 * time.Minute, 2 * time.Hour, true},
		{5 * time.Minute, time.Second, false},
	} {
		s.last["kea"] = s.clock.Add(-tc.silent)
		o := *n.agents
		o.began -= tc.waited
		if why := n.verdict(&o); (why == "") != tc.want {
			t.Errorf("after %v, and %v without a batch, the leader waits: %v (%s), want %v", tc.waited, tc.silent, why == "", why, tc.want)
		}
	}
}

// TestWaitForALateAgent: after a power cut the DHCP server's machine may start minutes after the nodes.
func TestWaitForALateAgent(t *testing.T) {
	s, connected := newAfterOutage("kea"), false
	n := leaderAfterRecovery(s, func(string) (bool, bool) { return connected, false })
	s.clock = s.clock.Add(2 * time.Hour)
	n.at += 4 * time.Minute
	for _, connected = range []bool{false, true} {
		if why := n.verdict(n.agents); why != "" {
			t.Errorf("after 4 minutes, connected %v: the leader ends leases: %s", connected, why)
		}
	}
	n.at += 2 * time.Minute
	if n.verdict(n.agents) != "" {
		t.Error("the agent has no time to report")
	}
	n.at += 3 * time.Minute
	if n.verdict(n.agents) == "" {
		t.Error("the leader still waits 5 minutes after the agent has connected")
	}
}

// TestWaitForTheOtherAgentOfAPair: one agent is connected and has nothing to send. The other may know of renewals, and has its time to connect.
func TestWaitForTheOtherAgentOfAPair(t *testing.T) {
	s := newAfterOutage("kea")
	n := leaderAfterRecovery(s, func(string) (bool, bool) { return true, false })
	n.cfg.AwaitAgents = time.Hour
	s.clock = s.clock.Add(2 * time.Hour)
	n.at += 59 * time.Minute
	if n.verdict(n.agents) != "" {
		t.Error("the leader ends leases before AwaitAgents is over")
	}
	n.at += time.Minute
	if n.verdict(n.agents) == "" {
		t.Error("the leader still waits")
	}
}

// TestWaitForEachSourceSeparately: an agent that never comes back costs no more than AwaitAgents, though others come, and one that has gone may return. The
// sources need not have told everything at the same time.
func TestWaitForEachSourceSeparately(t *testing.T) {
	type state struct{ connected, current bool }
	feeds := map[string]state{}
	s := newAfterOutage("gone", "kea")
	n := leaderAfterRecovery(s, func(source string) (connected, current bool) { return feeds[source].connected, feeds[source].current })
	n.cfg.AwaitAgents = 30 * time.Second // several of them fit into AwaitNews
	o := n.agents
	wait := func(d time.Duration) { n.at += d }
	for _, tc := range []struct {
		wait      time.Duration
		kea, gone state
		want      bool
	}{
		{0, state{true, false}, state{}, true},
		{n.cfg.AwaitAgents, state{true, false}, state{}, true},
		{n.cfg.AwaitAgents / 2, state{}, state{}, true},
		{n.cfg.AwaitAgents / 2, state{}, state{}, false},
		{0, state{true, true}, state{true, false}, true},
		{0, state{true, false}, state{true, false}, true},
		{n.cfg.AwaitAgents, state{true, false}, state{}, false},
		{0, state{true, false}, state{true, true}, false},
	} {
		wait(tc.wait)
		feeds["kea"], feeds["gone"] = tc.kea, tc.gone
		if why := n.verdict(o); (why == "") != tc.want {
			t.Errorf("after %v more, with %+v, the leader waits: %v (%s), want %v", tc.wait, feeds, why == "", why, tc.want)
		}
	}
}

// TestWaitIsLongIfLeasesRanOut checks that an expired lease makes the leader wait long for agents only if the client may have renewed the lease without the
// cluster's knowledge.
func TestWaitIsLongIfLeasesRanOut(t *testing.T) {
	for _, tc := range []struct {
		fed, ended, entry, now time.Duration // since the lease ran out: the source's newest batch, when a leader last ended leases, the newest entry, and when the next leader begins
		want                   bool
	}{
		{-time.Second, -time.Second, -time.Second, 5 * time.Second, false},
		{-time.Second, 2 * time.Second, 2 * time.Second, 50 * time.Second, false},
		{-time.Second, -30 * time.Minute, 20 * time.Second, 25 * time.Second, true},
		{-time.Second, -time.Second, -time.Second, 2 * time.Minute, false}, // the client had gone before the outage
		{-30 * time.Minute, -time.Second, -time.Second, 2 * time.Minute, true},
		{-30 * time.Minute, -30 * time.Minute, -30 * time.Minute, 2 * time.Minute, true},
		{-30 * time.Minute, -30 * time.Minute, 2 * time.Second, 5 * time.Second, true},     // a leader before waited for seconds
		{-30 * time.Minute, -30 * time.Minute, -30 * time.Minute, -20 * time.Second, true}, // the lease runs out before its agent has connected
		{-30 * time.Minute, -30 * time.Minute, -30 * time.Minute, -2 * time.Minute, false},
		{-time.Second, -30 * time.Minute, time.Hour, 2 * time.Hour, true}, // a second outage, while the leader waited after the first
	} {
		s := newAfterOutage("kea")
		out := s.clock.Add(time.Hour)
		s.clock, s.ended, s.last["kea"] = out.Add(tc.entry), out.Add(tc.ended), out.Add(tc.fed)
		s.recover(out.Add(tc.now))
		if got := leaderAt(s, out.Add(tc.now), noFeeders).agents.ranOut; got != tc.want {
			t.Errorf("%+v: the leader waits long: %v", tc, got)
		}
	}
}

// TestWaitForAgentsAfterARestoration: another client may have an address of the backup by now, so the leader waits for the agents of all sources. For those
// whose leases have run out it waits longer.
func TestWaitForAgentsAfterARestoration(t *testing.T) {
	for _, tc := range []struct {
		since time.Duration // the leases began
		ended time.Duration // before the restoration: when a leader last ended leases; negative: after it
		waits time.Duration // for an agent that never comes
	}{
		{time.Minute, time.Minute, awaitRevived},
		{time.Minute, -time.Second, 0}, // a leader has waited since
		{2 * time.Hour, 2 * time.Hour, usual().AwaitAgents},
	} {
		s := newAfterOutage("kea")
		now := s.clock.Add(tc.since)
		s.store.BeginHistory(now)
		s.clock, s.ended = now, now.Add(-tc.ended)
		n := leaderAt(s, now, noFeeders)
		for _, waited := range []time.Duration{0, max(0, tc.waits-time.Millisecond), tc.waits} {
			waits := false
			if o := n.agents; o != nil {
				o := *o
				o.began -= waited
				waits = n.verdict(&o) == ""
			}
			if want := waited < tc.waits; waits != want {
				t.Errorf("%+v, after %v: the leader waits: %v", tc, waited, waits)
			}
		}
	}
}
