package upstream

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// held is a binding in the model.
type held struct {
	duid             string
	valid, preferred uint32
	last             int64 // milliseconds since 1970 by this machine's clock
	stamp            uint32
	link, relays     string
	options          string
	resync           int
}

// repeated is what a statement has repeated unchanged of an earlier one: the newest stamp, and whether it had anything older than was known.
type repeated struct {
	any, back bool
	stamp     uint32
}

// model is a feed.Sink that does what a cluster does with the news of its only source.
type model struct {
	feed.Discard
	t       testing.TB
	mu      sync.Mutex
	taken   time.Time
	open    bool
	number  int              // of the statement
	began   map[int]int64    // when each statement did, in milliseconds since 1970
	proofs  map[int]repeated // of the statement, by the earlier one
	links   map[string]int
	sweeps  bool // links too
	held    map[bindingKey]held
	lines   []string      // what was stated, in short
	ended   int64         // when the newest end was, in milliseconds since 1970 by this machine's clock
	news    int           // changes that changed something
	refused error         // what Change answers, if anything
	stepped int           // how many times a clock was set
	away    time.Duration // for how long the next Change waits
	moved   chan struct{}
}

var _ feed.Sink = (*model)(nil)

func (m *model) ClockSetForward() { m.stepped++ }

func newModel(t testing.TB) *model {
	return &model{t: t, links: map[string]int{}, held: map[bindingKey]held{}, began: map[int]int64{}, proofs: map[int]repeated{}, moved: make(chan struct{})}
}

// note tells whoever waits. The caller holds mu.
func (m *model) note(format string, args ...any) {
	m.lines = append(m.lines, fmt.Sprintf(format, args...))
	close(m.moved)
	m.moved = make(chan struct{})
}

// until waits until the condition holds, which is asked with mu held, after each thing that was stated.
func (m *model) until(ctx context.Context, what string, condition func() bool) {
	m.t.Helper()
	for {
		m.mu.Lock()
		ok, moved := condition(), m.moved
		m.mu.Unlock()
		if ok {
			return
		}
		select {
		case <-moved:
		case <-ctx.Done():
			m.mu.Lock()
			defer m.mu.Unlock()
			m.t.Fatalf("wait until %s: %v; stated: %q", what, ctx.Err(), m.lines)
		}
	}
}

func (m *model) Expect(int64) {}

func (m *model) Now() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.open {
		m.taken, m.open = time.Now(), true
	}
	return m.taken
}

func (m *model) Flush(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.open = false
	return ctx.Err()
}

func (m *model) Receipt(ctx context.Context) (<-chan struct{}, error) {
	c := make(chan struct{})
	close(c)
	return c, m.Flush(ctx)
}

func (m *model) BeginResync(ctx context.Context, st feed.Statement) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.number, m.sweeps, m.proofs = m.number+1, st.Links, map[int]repeated{}
	m.began[m.number] = time.Now().UnixMilli()
	m.note("begin")
	return ctx.Err()
}

// EndResync ends of what is missing only what fsm/store would: see its judge.
func (m *model) EndResync(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for p, h := range m.held {
		by := m.proofs[h.resync]
		if d := int32(h.stamp - by.stamp); h.resync != m.number && by.any && (d < 0 || d == 0 && !by.back) {
			delete(m.held, p)
			m.news++
		}
	}
	for l, n := range m.links {
		if m.sweeps && n != m.number {
			delete(m.links, l)
		}
	}
	m.note("end")
	return ctx.Err()
}

func (m *model) Change(ctx context.Context, c *ingestv1.Change) error {
	m.mu.Lock()
	away := m.away
	m.away = 0
	m.mu.Unlock()
	if away > 0 {
		<-time.After(away) // simulates an outage of the cluster
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.refused != nil {
		return m.refused
	}
	switch {
	case c.GetUpsert() != nil:
		m.upsert(c.GetUpsert())
	case c.GetEnd() != nil:
		m.end(c.GetEnd())
	case c.GetDefineLink() != nil:
		m.links[c.GetDefineLink().GetLabel()] = m.number
	}
	return ctx.Err()
}

func (m *model) upsert(l *ingestv1.Lease) {
	requireStorable(m.t, l)
	p := keyOf(netip.PrefixFrom(netip.AddrFrom16([16]byte(l.GetAddress())), int(l.GetPrefixLength())), l.GetKind() == ingestv1.Kind_KIND_PD)
	h := held{
		duid: string(l.GetDuid()), valid: l.GetValid(), preferred: l.GetPreferred(), last: m.taken.UnixMilli() - l.GetAgeMs(), stamp: l.GetStamp(),
		link: l.GetLinkName(), options: fmt.Sprintf("%x", l.GetOptions()),
	}
	if len(l.GetRelays()) > 0 {
		h.relays = fmt.Sprintf("from %v", ip(l.GetRelaySender()))
	}
	for _, r := range l.GetRelays() {
		h.relays += fmt.Sprintf(", %d %v %v %x", r.GetHopCount(), ip(r.GetLinkAddress()), ip(r.GetPeerAddress()), r.GetOptions())
	}
	old := m.held[p]
	was := old.resync
	old.resync, old.last = 0, h.last
	if old != h {
		m.news++
	} else if was > 0 {
		h.last = m.held[p].last // the cluster keeps the time of a transaction that it knows
	}
	if was != m.number {
		m.repeat(was, &old, &h)
	}
	h.resync = m.number
	m.held[p] = h
	m.note("%v is %s's: %d/%d at %d on %q", p.prefix(), h.duid, h.preferred, h.valid, h.stamp, h.link)
}

// repeat notes what the statement says again of a lease that an earlier one had. If the session had told of it only after that one began, the
// server may have given it after it lost others.
func (m *model) repeat(was int, old, h *held) {
	by := m.proofs[was]
	switch d := int32(h.stamp - old.stamp); {
	case d < 0:
		by.back = true
	case d == 0 && (was == 0 || h.last < m.began[was]-5000) && (!by.any || int32(h.stamp-by.stamp) > 0):
		by.any, by.stamp = true, h.stamp
	}
	m.proofs[was] = by
}

func (m *model) end(e *ingestv1.End) {
	p := keyOf(netip.PrefixFrom(netip.AddrFrom16([16]byte(e.GetAddress())), int(e.GetPrefixLength())), e.GetKind() == ingestv1.Kind_KIND_PD)
	if h, ok := m.held[p]; ok && (len(e.GetDuid()) == 0 || h.duid == string(e.GetDuid())) {
		delete(m.held, p)
		m.news++
	}
	m.ended = m.taken.UnixMilli() - e.GetAgeMs()
	m.note("%v is not %s's: %v", p.prefix(), e.GetDuid(), e.GetReason())
}

func ip(octets []byte) netip.Addr {
	a, _ := netip.AddrFromSlice(octets)
	return a
}

// requireStorable holds a lease against the rules that the cluster applies.
func requireStorable(t testing.TB, l *ingestv1.Lease) {
	t.Helper()
	var levels []binding.Level
	octets := 16
	for _, r := range l.GetRelays() {
		levels = append(levels, binding.Level{HopCount: uint8(r.GetHopCount()), Link: ip(r.GetLinkAddress()), Peer: ip(r.GetPeerAddress()), Options: r.GetOptions()})
		octets += 35 + len(r.GetOptions())
	}
	b := binding.Change{Event: binding.Upsert, Binding: binding.Binding{
		Kind: binding.Kind(l.GetKind()), Prefix: netip.PrefixFrom(ip(l.GetAddress()), int(l.GetPrefixLength())), DUID: l.GetDuid(), IAID: l.GetIaid(),
		Preferred: l.GetPreferred(), Valid: l.GetValid(), LinkName: []byte(l.GetLinkName()), Options: l.GetOptions(),
	}}
	if octets <= binding.MaxChain { // a longer one the cluster leaves out
		b.Binding.Chain = binding.AppendChain(nil, ip(l.GetRelaySender()), levels)
	}
	if err := b.Validate(); err != nil {
		t.Errorf("a lease that may not be stored: %v\n%v", err, l)
	}
}
