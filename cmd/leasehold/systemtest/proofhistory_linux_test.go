package systemtest

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/requestor4"
	"github.com/leasehold/leasehold/internal/test/randtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/protocol/udp"
)

const (
	historyClients  = 32 // of each site
	historyLifetime = 8 * time.Second
)

// proofHistory is a lab that suffers faults.
type proofHistory struct {
	*proofLab
	random  *rand.Rand
	faults  map[string]int
	cut     map[*proofSite]bool
	routers map[*proofSite]*proofRouter

	mu             sync.Mutex
	calm           map[*proofSite]time.Time // since when a site is without a fault
	free, answered map[*proofSite]int       // queries for free addresses in such times
}

func newProofHistory(l *proofLab) *proofHistory {
	return &proofHistory{proofLab: l, random: randtest.New(l.t), faults: map[string]int{}, cut: map[*proofSite]bool{}, routers: map[*proofSite]*proofRouter{},
		calm: map[*proofSite]time.Time{}, free: map[*proofSite]int{}, answered: map[*proofSite]int{}}
}

// TestRandomHistoryWithRealServers lets clients come, renew and go at every kind of site, while all faults of disturb overlap and leaders are
// killed. proofJudge sees every answer. Silence is no way to pass: sites without a fault must answer for free addresses.
// Nor is keeping every lease: see judgeReleases.
//
// LEASEHOLD_SOAK says for how long. It goes on after a wrong answer: search its log for WRONG, SILENT and SLOW. A seed repeats the choices, but
// not the timing of the processes. LEASEHOLD_SITES names the kinds of site, with commas, if it shall not have all; one must be of DHCPv4.
func TestRandomHistoryWithRealServers(t *testing.T) {
	slowtest.SkipUnlessLong(t, "it needs minutes to find anything; TestFixedHistories has its plain cases")
	h := newProofHistory(newProofLab(t))
	names := strings.FieldsFunc(os.Getenv("LEASEHOLD_SITES"), func(r rune) bool { return r == ',' })
	if len(names) == 0 {
		for _, kind := range siteKinds() {
			names = append(names, kind.name)
		}
	}
	for _, name := range names {
		h.site(name, 3*historyClients, historyLifetime)
	}
	h.heal()
	h.startAsking()
	var stops []func()
	for _, s := range h.sites {
		random := h.forkRandom()
		stops = append(stops, h.startWork(func(ctx context.Context) { h.playClients(ctx, random, s) }))
	}
	defer h.judgeFigures()
	for begin, span := time.Now(), clustertest.SoakFor(t, 3*time.Minute); time.Since(begin) < span; {
		h.playCalm()
		h.playChapter()
		h.heal()
		for _, s := range h.sites {
			h.awaitLeases(s)
		}
		t.Log(stampEvent("all is healed"))
	}
	lacksRelease := func(s *proofSite) bool { return h.judge.countReleases(s).early == 0 }
	for range 10 { // clients release by chance, and judgeFigures requires a release at each site
		if h.playCalm(); !slices.ContainsFunc(h.sites, lacksRelease) {
			break
		}
	}
	for _, stop := range stops {
		stop()
	}
	for _, s := range h.sites {
		h.awaitEnds(s)
	}
}

func (h *proofHistory) forkRandom() *rand.Rand { return rand.New(rand.NewPCG(h.random.Uint64(), 0)) }

// historyPause lets real time pass: servers count lifetimes by the real clock. It returns false when the context has ended.
func historyPause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// playCalm lets time pass without a fault. After that, no answer may have a released lease.
func (h *proofHistory) playCalm() {
	for _, s := range h.sites {
		h.setCalm(s, true)
	}
	historyPause(h.t.Context(), 4*time.Second) // queries by MAC address get a "no" only in such times
	for _, s := range h.sites {
		h.judgeReleases(s)
	}
}

// playChapter lets faults overlap. It spares some sites: one absent agent silences all queries by MAC address, and would hide the others' faults.
func (h *proofHistory) playChapter() {
	sites, killsLeaders := h.random.Perm(len(h.sites))[:1+h.random.IntN(len(h.sites))], h.random.IntN(3) == 0
	for range 6 {
		for _, i := range sites {
			h.disturb(h.sites[i])
		}
		if killsLeaders && h.random.IntN(3) == 0 {
			h.killLeader()
		}
		longest := 2 * time.Second
		if h.random.IntN(4) == 0 { // leases run out in the cluster, while their clients renew them
			longest = historyLifetime * 3 / 2
		}
		historyPause(h.t.Context(), time.Duration(h.random.Int64N(int64(longest))))
	}
}

func (h *proofHistory) disturb(s *proofSite) {
	h.bringDatabaseBack(s) // Kea does not start without it
	if s.database != nil && h.random.IntN(3) == 0 {
		defer h.disturbDatabase(s)
	}
	switch {
	case s.pair == "" || h.random.IntN(4) > 0:
	case h.cut[s]:
		h.mendPair(s)
	default:
		h.cutPair(s)
	}
	v := s.servers[h.random.IntN(len(s.servers))]
	u, uses := h.book.findTenure(s.nameClient(h.random.IntN(historyClients)))
	var err error
	switch choice := h.random.IntN(14); {
	case v.inMaintenance:
		h.endMaintenance(v)
	case choice == 0 && s.database == nil:
		h.loseFile(v)
	case choice < 2:
		h.restartServer(v)
	case choice == 2:
		h.beginMaintenance(v)
	case choice == 3 && s.program == "kea" && s.database == nil:
		err = h.wipeLeases(v)
	case choice < 6 && s.program == "kea" && uses:
		err = h.deleteLease(v, u.address)
	case choice < 8:
	case v.frozen || !v.agent.Running():
		h.bringAgentBack(v)
	case choice < 10:
		h.freezeAgent(v)
	case choice < 12:
		h.killAgent(v)
	default:
		h.stopAgent(v)
	}
	if err != nil { // the server may lack the lease, or be busy with its partner
		h.t.Log(err)
	}
}

// playClients plays the clients of a site. Each has its turn at random, so some renew at the last moment and some leases run out.
func (h *proofHistory) playClients(ctx context.Context, random *rand.Rand, s *proofSite) {
	for historyPause(ctx, 80*time.Millisecond) {
		client, servers := s.nameClient(random.IntN(historyClients)), slices.Clone(s.servers)
		if random.IntN(2) == 0 { // both servers of a cut pair get clients
			slices.Reverse(servers)
		}
		u, uses := h.book.findTenure(client)
		switch choice := random.IntN(10); {
		case !uses:
			u.address = h.book.acquire(client, servers...)
		case choice == 0:
			h.book.release(u)
		case choice == 1:
			h.book.release(u)
			u.address = h.book.acquire(client, servers...)
		case choice < 6:
			h.book.request(stepRenew, client, u.address, u.server)
		default:
			h.book.request(stepRenew, client, u.address, servers...)
		}
		if h.judge.readFiles(s); u.address.Is4() {
			n := h.Nodes[random.IntN(len(h.Nodes))]
			h.asker.byAddress(n, u.address)
			h.asker.byMAC(n, client)
		}
	}
}

// startAsking gives each site of DHCPv6 a router, and scans each of DHCPv4.
func (h *proofHistory) startAsking() {
	for _, s := range h.sites {
		if random := h.forkRandom(); s.ipv6 {
			h.routers[s] = h.startRouter(s)
		} else {
			h.startWork(func(ctx context.Context) { h.scanSite(ctx, random, s) })
		}
	}
}

// scanSite asks all nodes for all addresses and clients, at random.
func (h *proofHistory) scanSite(ctx context.Context, random *rand.Rand, s *proofSite) {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for historyPause(ctx, 100*time.Millisecond) {
		n, leases := h.Nodes[random.IntN(len(h.Nodes))], h.judge.listLeases(s)
		h.asker.byMAC(n, s.nameClient(random.IntN(historyClients)))
		for range 4 {
			address := s.pool[random.IntN(len(s.pool))]
			if q := h.asker.ask(n, requestor4.Query{Address: address}, 0); leases[address] == nil {
				waiting.Go(func() {
					if historyPause(ctx, 2*udp.DefaultHold) { // also if the answer comes at once: a fault that begins must void both outcomes alike
						h.countFree(s, address, q.sent, q.came.Load())
					}
				})
			}
		}
	}
}

func (h *proofHistory) setCalm(s *proofSite, calm bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !calm {
		delete(h.calm, s)
	} else if h.calm[s].IsZero() {
		h.calm[s] = time.Now()
	}
}

// countFree counts a query for a free address, if its site has had no fault since before it was sent.
func (h *proofHistory) countFree(s *proofSite, address netip.Addr, sent time.Time, answered bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if since, ok := h.calm[s]; !ok || since.After(sent) {
		return
	}
	if h.free[s]++; answered {
		h.answered[s]++
	} else if silent := h.free[s] - h.answered[s]; silent >= 8 && silent&(silent-1) == 0 { // ever fewer examples
		h.t.Log(stampEvent("SILENT: %s, %d of %d times; now for %v, asked at %s:\n%s", s.name, silent, h.free[s], address, sent.Format(eventTime),
			h.judge.tellStory(s, address)))
	}
}

// awaitLeases waits until the cluster tells each lease that a server has and its client uses. An address that two servers have for different
// clients has no right answer. If a later client uses it too, and its server has lost that lease, the cluster must tell one of the two: the
// agent may have read the lease before the loss, or not.
func (h *proofHistory) awaitLeases(s *proofSite) {
	arrived := map[netip.Addr]bool{}
	h.await(s, "every lease has arrived", func() (netip.Addr, bool) {
		leases := h.judge.listLeases(s)
		told := func(address netip.Addr, _ uint32) bool {
			return answerWithin(h.asker.byAddress(h.Nodes[0], address), udp.DefaultHold) == answerActive
		}
		if r := h.routers[s]; s.ipv6 {
			listed, routes := r.fetchPrefixes(h.t.Context()), r.copyRoutes()
			told = func(address netip.Addr, client uint32) bool {
				return listed[address] == client && routes[address].client == client
			}
		}
		for address, claims := range leases {
			if u, uses := h.book.findTenure(claims[0].client); uses && u.address == address && claims[len(claims)-1].client == u.client && !arrived[address] {
				last, lastUses := h.book.findLastUser(address)
				if arrived[address] = told(address, u.client) || lastUses && last != u.client && told(address, last); !arrived[address] {
					return address, false
				}
			}
		}
		return netip.Addr{}, true
	})
}

// awaitEnds waits, after the last client has gone, until no lease is left in force, in doubt or overdue.
func (h *proofHistory) awaitEnds(s *proofSite) {
	leases := h.judge.listLeases(s)
	for i, address := range s.pool {
		if s.lifetime == historyLifetime || leases[address] == nil { // those of dnsmasq last for minutes
			h.awaitAnswer(h.Nodes[i%len(h.Nodes)], s, address, answerUnassigned)
		}
	}
	if s.ipv6 {
		h.await(s, "the router has an end for every prefix", func() (netip.Addr, bool) {
			for address := range h.routers[s].copyRoutes() {
				return address, false
			}
			return netip.Addr{}, true
		})
	}
}

// judgeFigures logs the figures of a run, and requires that it had content and answers.
func (h *proofHistory) judgeFigures() {
	h.mu.Lock()
	defer h.mu.Unlock()
	counts, free, answered := h.asker.counts(), 0, 0
	h.t.Logf("faults: %v\nanswers: %v", h.faults, counts)
	for _, s := range h.sites {
		grants, denials := h.book.countLeases(s)
		h.t.Logf(`%s: %d leases, %d wrong answers, %d times "no" for a lease in use; without a fault %d of %d queries for free addresses answered`,
			s.name, grants, h.judge.countWrong(s), denials, h.answered[s], h.free[s])
		if free, answered = free+h.free[s], answered+h.answered[s]; grants == 0 {
			h.t.Errorf("%s gave no lease", s.name)
		}
		released := h.judge.countReleases(s)
		if h.t.Logf("%s: %d released leases judged, %d of them before their expiry", s.name, released.all, released.early); released.early == 0 {
			h.t.Errorf("%s: no released lease was judged before its expiry", s.name)
		}
	}
	if min(counts[answerActive], counts[answerUnassigned], counts[answerUnknown], free) == 0 {
		h.t.Error("a kind of answer never came")
	}
	if h.t.Logf("sites without a fault answered %.2f %% of %d queries for free addresses", 100*float64(answered)/float64(free), free); answered*100 < free*99 {
		h.t.Error("they must answer at least 99 %")
	}
}
