package leasequerytest

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
)

// Link describes one network link of the test state.
type Link struct {
	ID       binding.LinkID
	Prefixes []netip.Prefix
	Relays   []netip.Addr // relay addresses; a query with one of them as its link-address selects this link
}

// Binding is one binding in the test state, with its client and its link.
type Binding struct {
	Link binding.LinkID
	DUID string // the client's DUID as raw octets, not as hexadecimal text
	binding.Entry
}

// State is a simple in-memory leasequery.State for tests. It is safe for concurrent use. A view does not see changes made after it was
// taken.
type State struct {
	QuietNode

	mu         sync.Mutex
	empty      *store.Store
	links      []Link
	bindings   []Binding
	clock, now binding.Time
	duid       []byte
	err        error
	open       int // views not released
}

// New returns an empty State with a fixed server DUID. Its time is 2024-06-01T00:00:00Z.
func New() *State {
	const june = 1717200000_000
	return &State{empty: store.New(), duid: []byte{0, 2, 0, 0, 0x7e, 0xd9, 1}, clock: june, now: june}
}

// SetLinks replaces all links of the state.
func (s *State) SetLinks(links ...Link) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.links = slices.Clone(links)
}

// SetBindings replaces all bindings of the state.
func (s *State) SetBindings(bindings ...Binding) {
	sorted := slices.Clone(bindings)
	slices.SortStableFunc(sorted, compare)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bindings = sorted
}

// compare orders bindings as answers do: by link, client, kind, address and prefix length. If all these are equal, ended bindings come last.
func compare(a, b Binding) int {
	return cmp.Or(cmp.Compare(a.Link, b.Link), strings.Compare(a.DUID, b.DUID), cmp.Compare(a.Kind, b.Kind),
		a.Prefix.Addr().Compare(b.Prefix.Addr()), cmp.Compare(a.Prefix.Bits(), b.Prefix.Bits()), cmp.Compare(a.State, b.State))
}

// SetTime sets the two times of the test state. The first argument is the time that View.Clock returns. The second is the cluster time,
// which State.Now returns; it must not be earlier than the first. The Clock of existing views does not change.
func (s *State) SetTime(clock, now binding.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock, s.now = clock, now
}

// SetError makes every later call of View return err. Pass nil to make View succeed again.
func (s *State) SetError(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
}

// Now returns the cluster time, which SetTime sets.
func (s *State) Now() binding.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now
}

// ServerDUID returns the state's fixed server DUID.
func (s *State) ServerDUID() []byte { return s.duid }

// OpenViews returns how many views of the test state have not been released yet.
func (s *State) OpenViews() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open
}

// View returns a snapshot of the state. It fails with the error from SetError, or if ctx has ended.
func (s *State) View(ctx context.Context) (proof.View, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := cmp.Or(s.err, ctx.Err()); err != nil {
		return nil, err
	}
	return s.takeView(), nil
}

// Latest returns a snapshot of the state.
func (s *State) Latest() proof.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.takeView()
}

// takeView returns a snapshot of the state, and counts it as an open view. The caller must hold s.mu.
func (s *State) takeView() *View {
	s.open++
	return &View{View: s.empty.View(), state: s, links: s.links, bindings: s.bindings, clock: s.clock}
}
