package systemtest

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clitest"
	"github.com/leasehold/leasehold/internal/randtest"
	"github.com/leasehold/leasehold/internal/slowtest"
	"github.com/leasehold/leasehold/protocol/requestor"
)

const (
	historyClients  = 32 // of each site
	historyLifetime = 8 * time.Second
)

// proofHistory is a run of TestRandomHistoryWithRealServers.
type proofHistory struct {
	*proofLab
	random    *rand.Rand
	faults    map[string]int
	cut       atomic.Bool
	wasCut    bool                     // since the last healing
	lost      map[*proofSite]time.Time // when a site has last lost a file, since the last healing
	disturbed map[*proofSite]bool      // since the last healing

	mu         sync.Mutex
	subscribed map[netip.Addr]uint32 // the subscriber's table: the client of each prefix
	ends       int
}

// TestRandomHistoryWithRealServers lets clients come, renew and go at real servers, while agents stop and freeze, a pair is cut, lease files are
// lost and leaders are killed. No query gets a "no" for a lease in use, and a subscriber gets no end for one. After each chapter of faults, free
// addresses are answered again. LEASEHOLD_SOAK says for how long. A seed repeats the choices, but not the timing of the processes.
func TestRandomHistoryWithRealServers(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	h := &proofHistory{proofLab: newProofLab(t), random: randtest.New(t), faults: map[string]int{}, lost: map[*proofSite]time.Time{},
		disturbed: map[*proofSite]bool{}, subscribed: map[netip.Addr]uint32{}}
	for _, kind := range []string{"kea", "keapair", "dhcpd", "dnsmasq"} {
		h.site(kind, 2*historyClients, historyLifetime)
	}
	h.site("kea6", 256, historyLifetime)
	h.heal()

	var clients, watchers sync.WaitGroup
	defer watchers.Wait()
	defer clients.Wait()
	watching, stopWatching := context.WithCancel(t.Context())
	defer stopWatching()
	living, stopLiving := context.WithCancel(watching)
	defer stopLiving()
	fork := func() *rand.Rand { return rand.New(rand.NewPCG(h.random.Uint64(), 0)) }
	for i, s := range h.sites {
		random := fork()
		clients.Go(func() { h.live(living, random, s, uint32(i+1)<<24) })
	}
	random := fork()
	watchers.Go(func() { h.scan(watching, random) })
	watchers.Go(func() { h.subscribe(watching) })

	// The cluster notices a loss only by the leases that it had (docs/ipv4.md, "Limits"), so the faults begin when it has some.
	for _, s := range h.sites {
		clitest.Until(t, clitest.Deadline(t, time.Minute), "half the clients of "+s.name+" have a lease", func() bool {
			leases := 0
			h.book.each(s, func(*tenure) { leases++ })
			return leases >= historyClients/2
		})
	}
	for begin, span := time.Now(), clustertest.SoakFor(t, time.Minute); time.Since(begin) < span && !t.Failed(); {
		h.chapter()
		h.heal()
	}
	stopLiving()
	clients.Wait()
	if !t.Failed() {
		h.awaitAllEnded()
	}
}

// historyPause lets real time pass: servers count lifetimes by the real clock. It returns false when the context has ended.
func historyPause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// live plays the clients of a site. Each has its turn at random, so some renew at the last moment and some leases run out.
func (h *proofHistory) live(ctx context.Context, random *rand.Rand, s *proofSite, first uint32) {
	var clients [historyClients]uint32
	var released [historyClients]time.Time
	for i := range clients {
		clients[i] = first + uint32(i)
	}
	for at := 0; historyPause(ctx, 80*time.Millisecond); {
		i, answered := random.IntN(len(clients)), true
		server, address := s.servers[at].host, h.book.held(clients[i])
		// TCP delivers the lease4-del of a cut pair late, and the partner then deletes a newer lease: see Limits in docs/ipv4.md.
		switch releases := random.IntN(5) == 0 && (len(s.servers) == 1 || !h.cut.Load()); {
		case time.Since(released[i]) < time.Second: // nothing answers a DHCPRELEASE, and a Kea with threads could let the next message pass it
		case !address.IsValid():
			if !s.free.IsValid() { // a subscriber cannot tell a late end of a client's former lease from an end of its new one
				clients[i] += historyClients
			}
			if address, answered = h.book.acquire(s, server, clients[i]); address.Is4() {
				n := h.Nodes[i%len(h.Nodes)]
				h.asker.byAddress(n, address)
				h.asker.byMAC(n, clients[i])
			}
		case releases:
			h.book.release(s, server, clients[i], address)
			released[i] = time.Now()
		default:
			answered = h.book.renew(s, server, clients[i], address)
		}
		if random.IntN(20) == 0 || !answered { // both servers of a cut pair get clients
			at = (at + 1) % len(s.servers)
		}
	}
}

// scan asks all nodes for all addresses and clients of DHCPv4, at random.
func (h *proofHistory) scan(ctx context.Context, random *rand.Rand) {
	for historyPause(ctx, 20*time.Millisecond) {
		for i, s := range h.sites {
			if n := h.Nodes[random.IntN(len(h.Nodes))]; s.free.IsValid() {
				h.asker.byAddress(n, s.pool[random.IntN(len(s.pool))])
				h.asker.byMAC(n, uint32(i+1)<<24+random.Uint32N(historyClients))
			}
		}
	}
}

// subscribe follows the delegated prefixes as a router does, and lets the book judge each end.
func (h *proofHistory) subscribe(ctx context.Context) {
	config := nsRequestor(h.relay)
	config.MaxBackoff = time.Second
	servers := []string{h.Nodes[0].Leasequery, h.Nodes[1].Leasequery, h.Nodes[2].Leasequery}
	err := requestor.Watch(ctx, servers, config, requestor.ActiveQuery{}, func(e *requestor.Event) error {
		if e.Kind != requestor.EventChange {
			return nil
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		client := binary.BigEndian.Uint32(e.Client.DUID[len(e.Client.DUID)-4:])
		for _, p := range e.Client.Prefixes {
			address := p.Prefix.Addr()
			if p.Valid > 0 {
				h.subscribed[address] = client
				// The age is in whole seconds, and the message has been on its way.
				h.book.tell(client, surelyUntil(time.Now().Add(-time.Duration(e.Client.LastTransaction+2)*time.Second), historyLifetime))
				continue
			}
			if h.ends++; h.book.held(client) == address {
				h.book.denied("an end from "+e.Server, address, client, time.Now())
			}
			if h.subscribed[address] == client {
				delete(h.subscribed, address)
			}
		}
		return nil
	})
	if ctx.Err() == nil {
		h.t.Errorf("the subscription ended: %v", err)
	}
}

// awaitAllEnded waits, after the last client has gone, until no lease is left in doubt or overdue. It also requires that the history had content.
func (h *proofHistory) awaitAllEnded() {
	for _, s := range h.sites {
		want := []answer4{answerUnassigned}
		if s.lifetime > historyLifetime {
			want = append(want, answerActive)
		}
		for i, address := range s.pool {
			h.awaitAnswer(h.Nodes[i%len(h.Nodes)], address, want...)
		}
	}
	ends := 0
	clitest.Until(h.t, clitest.Deadline(h.t, time.Minute), "the subscriber has an end for every prefix", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		ends = h.ends
		return len(h.subscribed) == 0
	})
	counts := h.asker.counts()
	h.t.Logf("faults %v; leases %v; answers %v; %d ends of prefixes", h.faults, h.book.grants, counts, ends)
	if len(h.book.grants) < len(h.sites) || min(counts[answerActive], counts[answerUnassigned], counts[answerUnknown], ends) == 0 {
		h.t.Error("a site gave no lease, or a kind of answer never came")
	}
}
