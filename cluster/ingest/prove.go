package ingest

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/forward"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

const (
	// lookEvery is how often the leader asks all agents for a look. It is a little less than the interval of ticks, because the entry with the
	// results takes a tick's place. It is also less than the second for which agents hold renewals, so all send them at the same moment.
	lookEvery = 950 * time.Millisecond
	// maxWait is the longest time that the leader waits for an agent's answer on behalf of a query.
	maxWait = 5 * time.Second
)

var _ proof.Prover = (*Service)(nil)

// AwaitProof makes the leader ask the agents for a look at their servers, and returns their answers. DHCPv4 leasequery calls it before it
// answers "no lease". The leader waits for a slow agent no longer than wait. The answers prove nothing about other keys. AwaitProof works on
// any node.
func (s *Service) AwaitProof(ctx context.Context, keys []proof.Key, wait time.Duration) (*proof.Set, error) {
	request := &ingestv1.ProveRequest{WaitMs: uint32(wait.Milliseconds()),
		Look: &ingestv1.Look{Keys: keysToWire(keys), All: slices.ContainsFunc(keys, func(k proof.Key) bool { return k.Kind == proof.Other })}}
	answer, err := forward.Call(ctx, s.node, s.dialer, false, wait,
		func() (*ingestv1.ProveResponse, error) { return s.Prove(ctx, request) },
		func(conn grpc.ClientConnInterface) (*ingestv1.ProveResponse, error) {
			return ingestv1.NewProofsClient(conn).Prove(ctx, request)
		})
	if err != nil {
		return nil, fmt.Errorf("ask the agents for a look: %w", err)
	}
	set := &proof.Set{Index: answer.GetIndex(), Looks: map[string][]proof.Look{}}
	for _, p := range answer.GetProofs() {
		look := lookFromWire(p.GetLooked(), true)
		look.Agent = p.GetAgent()
		set.Looks[p.GetSource()] = append(set.Looks[p.GetSource()], look)
	}
	return set, nil
}

// Prove serves AwaitProof on the leader. A node that has lost its leadership without knowing it gives no wrong proof: an agent answers only
// when everything that it has found is committed.
func (s *Service) Prove(ctx context.Context, r *ingestv1.ProveRequest) (*ingestv1.ProveResponse, error) {
	if !s.node.IsLeader() {
		return nil, cluster.ErrNotLeader
	}
	keys := keysFromWire(r.GetLook().GetKeys())
	if r.GetLook().GetAll() {
		keys = append(keys, proof.Key{})
	}
	wait := min(time.Duration(r.GetWaitMs())*time.Millisecond, maxWait)
	var asked []request
	v := s.sessions.View()
	for _, l := range s.local.provers() {
		if !l.ipv4.Load() {
			continue
		}
		own := slices.DeleteFunc(slices.Clone(keys), func(k proof.Key) bool {
			return k.Kind == proof.Address && !v.MayLease(l.session.Source, netip.AddrFrom4([4]byte(k.Value)))
		})
		if len(own) > 0 {
			asked = append(asked, l.ask(own, wait))
		}
	}
	v.Release()
	await(ctx, asked, wait)
	out := new(ingestv1.ProveResponse)
	for _, a := range asked {
		out.Proofs = append(out.Proofs, &ingestv1.AgentProof{Source: a.session.session.Source, Agent: a.session.agent(), Looked: a.answer()})
	}
	v = s.sessions.View()
	defer v.Release()
	out.Index = v.Index()
	return out, nil
}

// request is a request to one agent for a look.
type request struct {
	session *localSession
	round   *round // nil if no answer is expected
}

func (l *localSession) ask(keys []proof.Key, patience time.Duration) request {
	if !l.looks.takes {
		return request{session: l}
	}
	return request{l, l.looks.ask(keys, patience)}
}

// await waits until the agents have answered, or their sessions have ended, for at most the given time.
func await(ctx context.Context, asked []request, wait time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for _, a := range asked {
		if a.round != nil {
			select {
			case <-a.round.done:
			case <-a.session.ended:
			case <-ctx.Done():
			}
		}
	}
}

// answer returns the agent's answer, or nil if it has given none. For an agent that answers no Look, it returns the leader's estimate.
func (r request) answer() *ingestv1.Looked {
	if l := r.session; !l.looks.takes && l.seemsComplete(time.Now()) {
		return &ingestv1.Looked{AgeMs: new(uint64), Partner: ingestv1.Partner_PARTNER_SHARED}
	}
	if r.round != nil {
		select {
		case <-r.round.done:
			return r.round.looked
		default:
		}
	}
	return nil
}

// provers returns the sessions whose proofs count: those of agents, and of other programs that keep feeding IPv4 leases. Of
// the sessions of one epoch it returns the newest, because the agent has given up the others.
func (s *localSessions) provers() (out []*localSession) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sessions := range s.all {
		newest := map[uint64]*localSession{}
		for l := range sessions {
			epoch := l.session.Epoch
			if other := newest[epoch]; (ingestv1.OfAgent(epoch) || l.ipv4.Load() && !ingestv1.OfCommand(epoch)) && (other == nil || other.began.Before(l.began)) {
				newest[epoch] = l
			}
		}
		for _, l := range newest {
			out = append(out, l)
		}
	}
	return out
}

// keepComplete asks all agents for a look, again and again, and proposes up to when they have proved their servers complete. It runs until ctx
// ends. Only a leader has sessions.
func (s *Service) keepComplete(ctx context.Context) {
	ticker := time.NewTicker(lookEvery)
	defer ticker.Stop()
	starters := watchStarters{}
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		sessions := s.local.provers()
		if len(sessions) == 0 {
			continue
		}
		s.requestResyncs(sessions)
		starters.dropOld(time.Now())
		var asked []request
		for _, l := range sessions {
			asked = append(asked, l.ask(nil, lookEvery/2))
		}
		await(ctx, asked, lookEvery/2) // a later answer goes into the next entry
		for records := s.records(sessions, starters); len(records) > 0; {
			var entry []byte
			limit := uint32(sweepLimit / 4)
			if s.node.AwaitsNews() {
				limit = 0
			}
			entry, records = fsm.AppendComplete(nil, limit, records)
			if _, err := s.node.Propose(ctx, entry); err != nil { // the sources then stay complete up to an earlier time
				s.log.Debug("cannot propose up to when the sources are complete", "error", err)
			}
		}
	}
}

// requestResyncs asks those agents for a resync whose name, claims or leases the store lacks.
func (s *Service) requestResyncs(sessions []*localSession) {
	v := s.sessions.View()
	defer v.Release()
	var conflicts []binding.Conflict
	if !fsm.SwitchesAt(s.sessions.Level()).Facts {
		conflicts = s.sessions.Conflicts().Rows
	}
	for _, l := range sessions {
		status, _ := v.Proofs(l.session.Source)
		needed := slices.ContainsFunc(status.Agents, func(a proof.Agent) bool { return a.NeedsResync && a.Agent == l.agent() })
		needed = needed || l.hasLeaseThatWinsNow(v, conflicts)
		needed = needed && (v.HasBegun(l.session.Source, l.session.Epoch) || l.ignored.Load())
		// The agents of one database take turns. Many of their resyncs at once use up the generations, and then all need another.
		resyncsNow := func(other *localSession) bool {
			return other.session.Source == l.session.Source && mayShareDatabase(l, other) &&
				(other.again.Load() || v.Stating(other.session.Source, other.session.Epoch, time.Minute))
		}
		if l.awaitsName() || needed && !slices.ContainsFunc(sessions, resyncsNow) {
			l.again.Store(true)
		}
	}
}

// hasLeaseThatWinsNow reports whether an IPv6 lease of this agent has lost a conflict against a lease of the partner server, but would win that conflict
// now. The agent must then send the lease again, because format level 14 does not store losing leases. There are two cases:
//
//   - The losing lease has the later transaction time, and nobody has renewed the winning lease. This shows that the agent's server was
//     not restored from old data. Its clock was only behind.
//   - After a split of the pair, the winning lease has ended, and the losing lease is still active.
func (l *localSession) hasLeaseThatWinsNow(v *store.View, conflicts []binding.Conflict) bool {
	winsNow := func(c binding.Conflict) bool {
		if !c.Key.Prefix.Addr().Is6() || c.Lost.Source != l.session.Source || c.Won.Source != c.Lost.Source || c.Lost.Agent != l.agent() {
			return false
		}
		due := proof.ReboundBy(c.Won.LastTransaction, c.Won.Valid).Add(2 * lookEvery) // the partner's agent has looked by then
		isAbandoned := c.Lost.LastTransaction > c.Won.LastTransaction && max(c.Last, l.since) < due && due <= v.Clock()
		// A session gives no proof before its resync has ended. So a slow resync is not broken off again and again.
		hasLeft := c.Won.State != binding.Active && c.Lost.State == binding.Active && l.looks.proven().Complete >= l.since.Add(loserResyncEvery)
		return isAbandoned || hasLeft
	}
	return slices.ContainsFunc(conflicts, winsNow) && !v.Stating(l.session.Source, l.session.Epoch, time.Minute)
}

// loserResyncEvery is the least time between two resyncs for the losers of a split. Their winners may leave one after the other.
const loserResyncEvery = time.Minute

// records returns the newest proof of each agent. If several sessions have one name, the oldest of their proofs counts.
func (s *Service) records(sessions []*localSession, starters watchStarters) (records []proof.Record) {
	v := s.sessions.View()
	defer v.Release()
	numbers, connected := map[string]uint16{}, map[string][]*localSession{}
	for _, x := range v.Sources() {
		numbers[x.Name] = x.Number
	}
	for _, l := range sessions {
		connected[l.session.Source] = append(connected[l.session.Source], l)
	}
	type name struct {
		source uint16
		agent  string
	}
	oldest, looking := map[name]proof.Record{}, map[uint16]bool{}
	for _, l := range sessions {
		r := l.looks.proven()
		if !l.looks.takes && l.seemsComplete(time.Now()) {
			r = proof.Record{Complete: s.node.Now(), Partner: proof.Assumed}
		}
		r.Source, r.Agent, r.Sole = numbers[l.session.Source], l.agent(), len(connected[l.session.Source]) == 1
		r.Runs = ingestv1.OfAgent(l.session.Epoch)
		status, _ := v.Proofs(l.session.Source)
		r.Replaces = replacedAgent(status.Agents, connected[l.session.Source], l.follows)
		if fsm.SwitchesAt(s.sessions.Level()).Watches {
			l.describeWatch(v, &r)
			r.Watch = starters.limit(l, r.Agent, r.Watch, time.Now())
		} else {
			r.InContact = false // older levels cannot store it
		}
		looking[r.Source] = l.looks.takes
		if other, twice := oldest[name{r.Source, r.Agent}]; twice {
			watch, unwritten := max(r.Watch, other.Watch), cmp.Or(r.Unwritten, other.Unwritten)
			if other.Complete <= r.Complete {
				r = other
			}
			r.Watch, r.Unwritten = watch, unwritten
		}
		oldest[name{r.Source, r.Agent}] = r
	}
	for _, r := range oldest {
		// An agent that makes no resync becomes known by its first record. Until it can prove something, it counts as one that polls.
		status, _ := v.Proofs(v.SourceName(r.Source))
		if r.Complete > 0 || r.Runs && looking[r.Source] && !status.Expected {
			r.Polls = r.Polls || r.Complete == 0
		}
		if r.HasLook() || r.Watch != proof.NoWatch || r.Unwritten != 0 {
			records = append(records, r)
		}
	}
	return records
}
