package leasequery_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"hash"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

var updateDigests = flag.Bool("update-digests", false, "write testdata/digests.txt")

// TestAnswersHaveTheirDigests notices any change of an octet, a Result or a counter. Leases change, time passes and the node is cut off while
// answers and subscriptions are read.
func TestAnswersHaveTheirDigests(t *testing.T) {
	slowtest.Skip(t)
	const file, seeds, steps = "testdata/digests.txt", 200, 1500
	digests := map[string]hash.Hash{}
	for seed := range uint64(seeds) {
		newRecording(t, seed, digests).play(steps)
	}
	var got strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(digests)) {
		fmt.Fprintf(&got, "%x %s\n", digests[kind].Sum(nil)[:12], kind)
	}
	if *updateDigests {
		errtest.Must(t, os.WriteFile(file, []byte(got.String()), 0o644))
	}
	want, err := os.ReadFile(file)
	errtest.Must(t, err)
	if d := cmp.Diff(string(want), got.String()); d != "" {
		t.Errorf("answers have changed; if that is meant, run with -update-digests (-want +got):\n%s", d)
	}
}

// troubledNode is a node that may be cut off, and whose clock runs between the entries of its log.
type troubledNode struct {
	*node
	clock                    binding.Time
	isAlone, recent, expects bool
	hasOverdueLeases         bool
}

func (n *troubledNode) Now() binding.Time               { return n.clock }
func (n *troubledNode) ExpectsLeases(binding.View) bool { return n.expects }

func (n *troubledNode) View(context.Context) (proof.View, error) {
	if n.fails != nil {
		return nil, n.fails
	}
	return n.Latest(), nil
}

func (n *troubledNode) Latest() proof.View {
	if n.hasOverdueLeases {
		return overdueView{n.store.View(), n}
	}
	return n.store.View()
}

func (n *troubledNode) ViewAlone() partial.View {
	if !n.isAlone {
		return nil
	}
	return overdueView{n.store.View(), n}
}

// overdueView keeps leases for a while after they have run out.
type overdueView struct {
	*store.View
	node *troubledNode
}

func (v overdueView) Now() binding.Time                           { return v.node.clock }
func (v overdueView) Reason() string                              { return "partial answer" }
func (v overdueView) Recent() bool                                { return v.node.recent }
func (v overdueView) CatchUp(context.Context, time.Duration) bool { return false }

func (v overdueView) Select(q binding.Query) binding.Cursor {
	return overdueCursor{v.View.Select(q), v.Clock()}
}

func (v overdueView) Reselect(_ binding.Cursor, q binding.Query) binding.Cursor { return v.Select(q) }

type overdueCursor struct {
	binding.Cursor
	clock binding.Time
}

func (c overdueCursor) Next(out *binding.Client) bool {
	found := c.Cursor.Next(out)
	for i := 0; found && i < len(out.Entries); i++ {
		partial.Keep(&out.Entries[i], c.clock-5000, c.clock+20_000)
	}
	return found
}

// recording is the play of one seed.
type recording struct {
	dice
	t        *testing.T
	digests  map[string]hash.Hash
	node     *troubledNode
	registry *prometheus.Registry
	engine   *leasequery.Engine
	batch    *leasequery.Batch
	chains   []binding.Chain
	leases   []binding.Change
}

func newRecording(t *testing.T, seed uint64, digests map[string]hash.Hash) *recording {
	r := &recording{dice: dice{rand.New(rand.NewPCG(seed, 0))}, t: t, digests: digests, registry: prometheus.NewRegistry()}
	// The store stays at the last release's format level, so that the rules of newer levels do not change the digests.
	h := &history{isAtFloor: true, window: pick(r.dice, 20*time.Second, time.Hour)}
	r.node = &troubledNode{node: h.node(pick(r.dice, 4, 1024)), clock: now, hasOverdueLeases: r.oneIn(6)}
	config := r.drawConfig()
	config.Metrics = leasequery.NewMetrics(r.registry)
	r.engine = leasequery.New(config, r.node)
	r.engine.RecallAtOnce(64)
	r.batch = r.engine.NewBatch()
	r.chains = []binding.Chain{r.drawChain(), nil, r.drawChain(), r.drawChain()}[:1+r.IntN(4)]
	r.apply("kea", r.drawLink(), r.drawLink())
	if seed%50 == 7 { // a client that needs several messages
		var large []binding.Change
		for n := range 2400 {
			large = append(large, upsert(poolDUIDs[0], binding.NA, fmt.Sprintf("2001:db8:1::1:%x", n), now, behind(r.chains[0])))
		}
		r.apply("kea", large...)
	}
	return r
}

// A turn reads a little of an answer or a subscription. It closes that at the end, or if isLast is true, and then returns false.
type turn func(isLast bool) bool

func (r *recording) play(steps int) {
	begins := []func() turn{r.beginAnswer, r.beginAnswer, r.beginAnswer, r.subscribe, r.subscribe, r.subscribe}
	turns := make([]turn, len(begins))
	for range steps {
		switch n := r.IntN(len(turns) + 3); {
		case n == len(turns):
			r.askOverUDP()
		case n > len(turns):
			r.changeNode()
		case turns[n] == nil:
			turns[n] = begins[n]()
		case !turns[n](r.oneIn(40)):
			turns[n] = nil
		}
	}
	for _, last := range turns {
		if last != nil {
			last(true)
		}
	}
	r.note("counters", nil, counters(r.t, r.registry))
}

func (r *recording) note(kind string, octets []byte, more ...any) {
	if r.digests[kind] == nil {
		r.digests[kind] = sha256.New()
	}
	r.digests[kind].Write(octets)
	fmt.Fprintln(r.digests[kind], more...)
}

func (r *recording) noteResult(kind string, x leasequery.Result) {
	r.note(kind, nil, x.Type, x.Status, x.Text, x.Bindings, x.RelayData, x.DataMissing.IsZero())
}

func (r *recording) apply(source string, changes ...binding.Change) {
	r.node.log.add(r.node.clock, source, changes...)
	r.node.follow(1)
	r.engine.Dispatch()
}

func (r *recording) changeNode() {
	n := r.node
	n.clock += pick[binding.Time](r.dice, 0, 1, 300, 1000, 4000)
	switch kind := r.IntN(40); {
	case kind == 0:
		r.apply("kea", r.drawLink())
	case kind < 4:
		n.isAlone, n.recent = r.oneIn(8), r.oneIn(3)
		n.fresh, n.fails = !r.oneIn(15), nil
		if r.oneIn(20) {
			n.fails = errors.New("no leader")
		}
	case kind < 8:
		r.apply("")
	case kind < 22 || len(r.leases) < 8:
		r.leases = append(r.leases, r.drawLease(n.clock, r.chains))
		r.apply("kea", r.leases[len(r.leases)-1])
	default: // a recent lease is renewed, moves or ends
		c := pick(r.dice, r.leases[len(r.leases)-8:]...)
		c.Binding.LastTransaction = n.clock
		c.Binding.Chain = pick(r.dice, c.Binding.Chain, pick(r.dice, r.chains...))
		if r.oneIn(3) {
			c.Event, c.Reason = binding.End, binding.Released
		}
		r.apply("kea", c)
	}
}

func (r *recording) drawTime(code int, secondsAgo ...uint32) []byte {
	return opt(code, u32(r.node.clock.BaseTime()-pick(r.dice, secondsAgo...)))
}

func (r *recording) askOverUDP() {
	request := r.drawRequest(msgQuery, nil, byAddress, byAddress, byAddress, byClientID, byClientID, byClientID, byLink, 0, 77)
	request.Over = leasequery.UDP
	if a, err := r.engine.Begin(r.t.Context(), request); err != nil {
		r.note("UDP without a batch", nil, err)
	} else {
		out, more, err := a.Next(nil)
		r.note("UDP without a batch", out, more, err, a.Failed())
		a.Close()
	}
	r.node.expects = r.oneIn(10)
	r.note("UDP", nil, r.batch.Open(r.t.Context()))
	r.node.expects = false
	defer r.batch.Close()
	kind := map[bool]string{false: "UDP", true: "UDP, partial"}[r.batch.Alone()]
	for _, request := range []leasequery.Request{r.drawRequest(msgQuery, nil, byAddress, byClientID), request} {
		request.Envelope = pick(r.dice, 0, 0, 0, 65_400, 65_480)
		r.batch.Expect(request.Message)
		out, err := r.batch.Answer([]byte{1}, request)
		if r.oneIn(20) {
			out, err = r.batch.Refuse(out, request, notAllowed, "too fast")
		}
		r.note(kind, out, err)
		r.noteResult(kind, r.batch.Result())
	}
}

func (r *recording) beginAnswer() turn {
	kind, times := "TCP", []byte(nil)
	if r.oneIn(2) {
		kind, times = "TCP, span of time", cat(r.drawTime(optStartTime, 3, 10, 30, 1000), pick(r.dice, nil, r.drawTime(optEndTime, 0, 2, 8)))
	}
	a, err := r.engine.Begin(r.t.Context(), r.drawRequest(msgQuery, times, byAddress, byClientID, byRelayID, byLink, byLink, byRemoteID))
	errtest.Must(r.t, err)
	if a.Partial() {
		kind = "TCP, partial"
	}
	r.note(kind, nil, a.Failed())
	out := make([]byte, 0, 8<<10)
	return func(isLast bool) (more bool) {
		out = pick(r.dice, out, out[:0], out[:0])
		before, messages := len(out), 0
		if r.oneIn(2) {
			out, messages = a.Run(out, before+100)
		}
		if isLast {
			out, err = a.Abort(out, dhcpv6.StatusQueryTerminated, "enough")
		} else {
			out, more, err = a.Next(out)
		}
		r.note(kind, out[before:], messages, more, err, a.Failed())
		if !more {
			a.Close()
		}
		r.noteResult(kind, a.Result())
		return more
	}
}

func (r *recording) subscribe() turn {
	const kind = "subscriptions"
	times := pick(r.dice, nil, r.drawTime(optStartTime, 0, 3, 15, 60))
	s, err := r.engine.Subscribe(r.t.Context(), r.drawRequest(msgActive, times, 0, 0, byAddress, byClientID, byRelayID, byLink, byRemoteID))
	errtest.Must(r.t, err)
	s.ReadWhole(pick(r.dice, 1, 64))
	if r.oneIn(2) {
		s.WakeWith(func() {})
	}
	var out []byte
	return func(isLast bool) bool {
		out = pick(r.dice, out, out[:0])
		before, more := len(out), true
		for n := r.IntN(6); n > 0 && more; n-- {
			out, more, err = pick(r.dice, s.Next, s.Next, s.Idle)(out)
			r.note(kind, nil, len(out), more, err, s.Waiting(), s.Behind(), s.Failed())
		}
		if isLast && r.oneIn(2) {
			out, _, err = s.LoseSight(out)
		}
		if isLast || !more {
			out, err = s.Abort(out, dhcpv6.StatusQueryTerminated, "enough")
			s.Close()
		}
		r.note(kind, out[before:], err)
		r.noteResult(kind, s.Result())
		return more && !isLast
	}
}
