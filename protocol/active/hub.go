package active

import (
	"context"
	"runtime"
	"sync"
	"time"
)

// Limits on how often subscriptions check for changes.
const (
	// pace is the minimum time between two wake-ups. The first change after a quiet time wakes the subscriptions at once; later changes are
	// handled in batches. Without it, a hundred subscribers at 5,000 changes a second would cause half a million checks and writes a second.
	pace = 2 * time.Millisecond
	// paceEach is the time until the next wake-up for each subscription that was woken, up to longestPace. A wake-up with its write
	// costs as much as dozens of messages, so many busy subscriptions get their changes in larger batches.
	paceEach    = 150 * time.Microsecond
	longestPace = 20 * time.Millisecond
	// lookEvery is how often subscriptions are woken when nothing changes. A subscription then checks whether the node can still prove that it
	// is up to date, and ends if it cannot.
	lookEvery = time.Second
)

// Reasons why Hub.Join refuses a subscription: the server's limit or the requestor's limit is reached.
const (
	RefusedLimit     = "limit"
	RefusedRequestor = "requestor-limit"
)

// Member is the interface through which the Hub wakes one subscription.
type Member interface {
	// Wake notifies the subscription that there may be changes. It must not block.
	Wake()
}

// Share counts the subscriptions of one requestor. The zero value is ready to use.
type Share struct{ taken int } // guarded by Hub.mu

// Hub counts the subscriptions of one server and wakes them after a change. Create one with NewHub. It is safe for concurrent use.
type Hub struct {
	config   Config
	changed  func() <-chan struct{}
	dispatch func() (woken int) // nil: all members are woken
	metrics  *Metrics
	joined   chan struct{} // signals Run that a member has joined
	turns    chan struct{} // semaphore for the members that search many old changes

	mu      sync.Mutex
	members map[Member]struct{}
}

// NewHub returns a Hub. The callback changed must return a channel that is closed when the node has applied the next change;
// binding.Feed.Changed is such a function. metrics may be nil.
func NewHub(config Config, changed func() <-chan struct{}, metrics *Metrics) *Hub {
	if metrics == nil {
		metrics = NewMetrics(nil)
	}
	return &Hub{
		config: config.WithDefaults(), changed: changed, metrics: metrics,
		joined: make(chan struct{}, 1), members: make(map[Member]struct{}),
		turns: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
	}
}

// Dispatch makes Run call dispatch instead of waking all members. That function wakes those whom the changes concern, and returns how many;
// leasequery.Engine.Dispatch is such a function. Call Dispatch before Run.
func (h *Hub) Dispatch(dispatch func() (woken int)) { h.dispatch = dispatch }

// Join adds the subscription m to the Hub. s is the counter of the requestor's subscriptions, and Join increments it. The argument limit is
// the requestor's maximum number of subscriptions; 0 means Config.MaxSubscriptionsPerRequestor. Join returns "" on success, otherwise
// RefusedLimit or RefusedRequestor. After Join, the subscription must check for changes once without waiting for a wake-up. The Hub wakes
// it for later changes.
func (h *Hub) Join(m Member, s *Share, limit int) (why string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if limit <= 0 {
		limit = h.config.MaxSubscriptionsPerRequestor
	}
	switch {
	case len(h.members) >= h.config.MaxSubscriptions:
		return RefusedLimit
	case s.taken >= limit:
		return RefusedRequestor
	}
	h.members[m] = struct{}{}
	s.taken++
	h.metrics.subscriptions.Inc()
	select {
	case h.joined <- struct{}{}:
	default:
	}
	return ""
}

// Leave removes a subscription that Join added. It does nothing if m is not a member.
func (h *Hub) Leave(m Member, s *Share) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, ok := h.members[m]; ok {
		delete(h.members, m)
		s.taken--
		h.metrics.subscriptions.Dec()
	}
}

// Begin acquires a slot for searching a backlog of old changes, and waits if no slot is free. Callers get their slots in order of arrival.
// Begin returns false if ctx ends first; otherwise the caller must call End after the search.
//
// The number of slots is half the number of CPUs. The limit matters when a hundred subscriptions reconnect after a failure. Without it,
// their searches would use so much CPU time that the node could not prove that it is up to date. The node would then end the subscriptions,
// and they would reconnect again.
func (h *Hub) Begin(ctx context.Context) bool {
	select {
	case h.turns <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// End releases the slot that Begin acquired, so that the next subscription can search.
func (h *Hub) End() { <-h.turns }

// Run wakes subscriptions after each change, until ctx ends. It sleeps while there are no subscriptions.
func (h *Hub) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.joined:
		}
		if !h.follow(ctx) {
			return
		}
	}
}

// follow wakes subscriptions until there is none left, or until ctx ends: then it returns false.
func (h *Hub) follow(ctx context.Context) bool {
	paced := time.NewTimer(pace)
	defer paced.Stop()
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	for {
		changed := h.changed() // fetched before the wake-up, so that no change during the members' work is missed
		if h.wake() == 0 {
			return true
		}
		rest := pace
		if h.dispatch != nil {
			rest = min(max(pace, time.Duration(h.dispatch())*paceEach), longestPace)
		}
		paced.Reset(rest)
		select {
		case <-paced.C:
		case <-ctx.Done():
			return false
		}
		select {
		case <-changed:
		case <-look.C:
		case <-ctx.Done():
			return false
		}
	}
}

// wake wakes every subscription, unless dispatch does that, and returns how many there are.
func (h *Hub) wake() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.dispatch == nil {
		for m := range h.members {
			m.Wake()
		}
	}
	return len(h.members)
}

// Configure replaces the limits for new subscriptions. Existing subscriptions continue.
func (h *Hub) Configure(config Config) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.config = config.WithDefaults()
}
