package leasequery4_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	"github.com/leasehold/leasehold/protocol/querylog"
)

// agent stands for the leader and the agent of the source kea. Its look stores the leases that the server has granted.
type agent struct {
	w       *world
	granted chan binding.Change
	away    atomic.Bool
	slow    chan struct{} // a look waits until it is closed
}

// AwaitProof simulates a look: the test's agent checks its server. If the test has no agent, AwaitProof returns an empty set of looks.
func (w *world) AwaitProof(ctx context.Context, _ []proof.Key, _ time.Duration) (*proof.Set, error) {
	a := w.agent
	if a == nil {
		return new(proof.Set), nil
	}
	if a.away.Load() {
		return nil, errors.New("no agent")
	}
	select {
	case <-a.slow:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for len(a.granted) > 0 {
		w.Apply(store.Batch{Index: w.next(), Clock: w.Now(), Source: "kea", Epoch: ingestv1.AgentEpoch(0), Changes: []binding.Change{<-a.granted}})
	}
	return &proof.Set{Looks: map[string][]proof.Look{"kea": {{Fresh: true}, {Agent: "a", Fresh: true}, {Agent: "b", Fresh: true}}}}, nil
}

func newAgent(t *testing.T) *agent {
	w := newWorld(t)
	w.agent = &agent{w: w, granted: make(chan binding.Change, 1), slow: make(chan struct{})}
	close(w.agent.slow)
	epoch := ingestv1.AgentEpoch(0)
	w.BeginStatement(w.next(), w.Now(), "kea", store.Statement{Epoch: epoch, IPv4: true})
	w.put("kea", subnet("198.51.100.0/24", "198.51.100.8/30"), anna)
	w.EndStatement(w.next(), w.Now(), "kea", epoch, store.StatementEnd{})
	return w.agent
}

func newcomer(host string, n byte, info []byte) binding.Change {
	return grant("198.51.100."+host, 0, binding.Lease4{HardwareAddress: mac(n), ClientID: []byte(host), RelayAgentInfo: info})
}

func TestRFC4388NoNegativeAnswerWithoutALook(t *testing.T) {
	a := newAgent(t)
	n := serve(a.w, anybody)
	for host, q := range map[string]message{"20": byAddress("198.51.100.20"), "21": byMAC(21), "22": byClientID("22"), "23": byRemoteID("line-23")} {
		a.granted <- newcomer(host, 20+host[1]-'0', info("line-"+host, "bng"))
		n.says(q, "active 198.51.100."+host)
	}
	n.says(byRemoteID("line-23\x00"), "active 198.51.100.23") // as ISC dhcpd stores it
	n.says(byAddress("198.51.100.8"), "unassigned 198.51.100.8")
	n.says(byMAC(9), "unknown")
	a.away.Store(true)
	n.says(byAddress("198.51.100.9"), "active 198.51.100.9")
	a.w.pass(time.Hour) // Anna's lease is overdue
	for _, q := range []message{byAddress("198.51.100.8"), byAddress("198.51.100.9"), byMAC(1), byMAC(9), byClientID("x"), byRemoteID("x")} {
		n.silent(n.relay, q.octets(), "in-doubt")
	}
	n.remembers(querylog.Unanswered, `source "kea" is in doubt`)
	a.away.Store(false)
	n.says(byAddress("198.51.100.9"), "unassigned 198.51.100.9")
}

func TestALeaseWaitsForNoLook(t *testing.T) {
	a := newAgent(t)
	a.slow = make(chan struct{})
	defer close(a.slow)
	n := serve(a.w, anybody)
	n.send(n.relay, byAddress("198.51.100.8").octets())
	n.says(byAddress("198.51.100.9"), "active 198.51.100.9")
}

func TestRFC6926SuccessNeedsALook(t *testing.T) {
	a := newAgent(t)
	n := serve(a.w, anybody)
	a.granted <- newcomer("10", 2, nil)
	n.lists(byMAC(2), "active 198.51.100.10", "done")
	a.away.Store(true)
	n.lists(byMAC(2), "active 198.51.100.10", "done 2")
	n.lists(byMAC(9), "done 2")
	a.w.pass(time.Hour - time.Second) // Anna's lease is overdue
	n.lists(forAll, "active 198.51.100.10", "done 2")
	a.away.Store(false)
	n.lists(forAll, "active 198.51.100.10", "unassigned 198.51.100.8", "unassigned 198.51.100.9", "unassigned 198.51.100.11", "done")
}

func TestAReleaseThatOneServerMissedSpoilsNoBulkAnswer(t *testing.T) {
	w, lease := newAgent(t).w, newcomer("10", 2, nil)
	release := binding.Change{Event: binding.End, Reason: binding.Released, Binding: lease.Binding}
	for i, changes := range [][]binding.Change{{lease}, {lease, release}} {
		epoch := ingestv1.AgentEpoch(uint64(i+1) << 16)
		w.BeginStatement(w.next(), w.Now(), "kea", store.Statement{Epoch: epoch, Agent: "ab"[i : i+1], IPv4: true})
		w.Apply(store.Batch{Index: w.next(), Clock: w.Now(), Source: "kea", Epoch: epoch, Changes: changes})
	}
	n := serve(w, anybody)
	n.lists(byMAC(2), "done 2")
	n.lists(forAll, "active 198.51.100.9", "unassigned 198.51.100.8", "unassigned 198.51.100.11", "done")
}

func TestNoLeaseEndsWhileAnotherServerHasALongerVersion(t *testing.T) {
	w, long := newAgent(t).w, grant("198.51.100.10", 100, binding.Lease4{HardwareAddress: mac(2)})
	short := long
	long.Binding.Stamp = 100
	short.Binding.Valid, short.Binding.LastTransaction, short.Binding.Stamp = 60, start, 200
	w.put("kea", long).state("other", true, short)
	w.pass(61 * time.Second) // and no tick has come since
	n := serve(w, anybody)
	n.silent(n.relay, byAddress("198.51.100.10").octets(), "in-doubt")
	n.silent(n.relay, byMAC(2).octets(), "in-doubt")
	n.lists(byMAC(2), "done 2")
	n.lists(forAll, "active 198.51.100.9", "unassigned 198.51.100.8", "unassigned 198.51.100.11", "done")
}

func TestLeasesOfAVPN(t *testing.T) {
	a, vpn := newAgent(t), opt(151, []byte("\x00blue"))
	n := serve(a.w, anybody)
	a.granted <- newcomer("10", 2, vpn)
	n.says(byAddress("198.51.100.10"), "active 198.51.100.10")
	n.says(byAddress("198.51.100.9").with(opt(82, vpn)), "active 198.51.100.9")
	a.w.put("other", subnet("198.51.100.0/24", "198.51.100.8/30"))
	n.silent(n.relay, byAddress("198.51.100.10").octets(), "in-doubt")
	n.silent(n.relay, byAddress("198.51.100.9").with(opt(82, vpn)).octets(), "in-doubt")
	n.lists(byMAC(2), "done 2")
}
