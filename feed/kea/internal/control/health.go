package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Health is what Kea says about itself.
type Health struct {
	Asked    time.Time // before Kea was asked
	Process  bool      // whether Pid, Started and Reloaded are known
	Pid      int64
	Started  timeRange        // when the process began
	Reloaded timeRange        // when its configuration was read
	reloads  uint64           // how often the Control has seen Kea read its configuration
	syncs    uint64           // how often the Control has seen Kea catch up with its HA partner
	Pairs    []HARelationship // of the HA hook; none without it
	Contact  time.Time        // since this time, each partner has reported the same HA state as Kea's own; zero: one has not
	Leases   string           // the lease file that it writes; empty: it does not say (before 3.0), or has none

	SocketErrors []string // why it could not open sockets for clients; empty: it has all, or does not say (before 2.2)
	DisabledBy   string   // why it answers no client: see ingestv1.Relationship

	ContactLost time.Time // until when its partner may have got leases, while Kea is not informed; zero: unknown
	behindSince time.Time // when Kea was first seen to wait for its partner's leases; zero once it is informed
}

// timeRange has the earliest and the latest possible time of an event.
type timeRange struct {
	earliest, latest time.Time
	ahead            bool // Kea gave a negative age, because its clock was set back to before the event. The range then only identifies the event
}

// TimeRangeOf returns when an event was, whose age Kea has given in whole seconds.
func TimeRangeOf(asked, received time.Time, seconds int64) timeRange {
	ago := time.Duration(seconds) * time.Second
	return timeRange{asked.Add(-ago - time.Second), received.Add(-ago), seconds < 0}
}

// After reports whether s was certainly later than other.
func (s timeRange) After(other timeRange) bool { return s.earliest.After(other.latest) }

// replaces reports whether s is a newer event than before. If before lies ahead, a newer event seems to be earlier.
func (s timeRange) replaces(before timeRange) bool {
	return s.After(before) || before.ahead && before.After(s)
}

// Loads returns a number that changes when Kea starts or reloads its configuration; 0 if Kea does not report that.
func (h *Health) Loads() uint64 { return h.reloads }

// LoadedBy returns an upper bound for the time at which Kea last read its configuration. Kea reads its lease file at the same moment. The result is
// valid only if h.Process is true.
func (h *Health) LoadedBy() time.Time { return h.Reloaded.latest }

// Behind reports whether Kea still waits for the leases that its HA partner gave while Kea was down. Until then it answers no client.
func (h *Health) Behind() bool {
	return slices.ContainsFunc(h.Pairs, func(p HARelationship) bool { return p.State == "waiting" || p.State == "syncing" })
}

// Paired reports whether Kea has an HA partner that serves clients too.
func (h *Health) Paired() bool {
	return slices.ContainsFunc(h.Pairs, func(p HARelationship) bool { return p.State != "passive-backup" })
}

// Informed reports whether Kea gets the leases that its HA partner gives, so that it has all leases of the pair. In the state partner-down
// it may not get them: perhaps only the connection between the two is cut, and the partner still serves clients.
func (h *Health) Informed() bool {
	return !slices.ContainsFunc(h.Pairs, func(p HARelationship) bool {
		return p.State != "passive-backup" && (p.Interrupted || p.State != "hot-standby" && p.State != "load-balancing")
	})
}

// Informed is Health.Informed for the last answer of Kea. It is false if nothing is known, and also for a nil Control.
func (c *Control) Informed() bool {
	if c == nil {
		return false
	}
	h := c.Last.Load()
	return h != nil && h.Informed()
}

// maxSeconds limits the ages in a status, so that they fit into a time.Duration.
const maxSeconds = 1 << 32

// Health asks Kea for its status, and stores it in Last and PairState.
func (c *Control) Health(ctx context.Context) (Health, error) {
	h, err := c.askStatus(ctx)
	if ctx.Err() == nil {
		state := h.PairState()
		c.PairState.Store(&state)
	}
	if err == nil {
		h = c.noteHealth(h)
	}
	return h, err
}

// noteHealth stores h in Last, unless another goroutine has stored a newer answer. It returns h with the field syncs filled in.
func (c *Control) noteHealth(h Health) Health {
	for {
		last := c.Last.Load()
		if last != nil {
			if h.syncs = last.syncs; h.Process && h.Asked.Before(last.Asked) {
				return h
			}
			if last.Behind() && !h.Behind() || !last.Informed() && h.Informed() {
				h.syncs++
			}
		}
		h.noteContactLost(last)
		h.notePairTimes(last, c.hasFetched.Swap(false))
		if c.Last.CompareAndSwap(last, &h) {
			return h
		}
	}
}

// usualHeartbeat is Kea's default for heartbeat-delay.
const usualHeartbeat = 10 * time.Second

// noteContactLost sets ContactLost. last is the status before, or nil. Kea also tells of a contact that no status has shown, because it was
// short or the agent was down.
func (h *Health) noteContactLost(last *Health) {
	if h.Informed() {
		return
	}
	if last != nil {
		if h.ContactLost = last.ContactLost; last.Informed() {
			h.ContactLost = h.Asked
		}
	}
	for _, p := range h.Pairs {
		isAway := p.status != nil && p.status.Servers.Remote.LastState == "unavailable"
		hasAnswered := h.Process && p.heard.After(h.Reloaded) // without any answer, Kea counts from its start
		if isAway && hasAnswered && !p.heard.ahead && p.heard.earliest.After(h.ContactLost) {
			h.ContactLost = p.heard.latest.Add(min(usualHeartbeat, h.Asked.Sub(p.heard.latest)))
		}
	}
}

// Forgot reports whether Kea has loaded its leases since the status before, and so may have lost some. It is false if before is nil.
func (c *Control) Forgot(ctx context.Context, before *Health) (bool, error) {
	if before == nil {
		return false, nil
	}
	now, err := c.Health(ctx)
	return err == nil && now.loadedSince(*before), err
}

// PairState returns Kea's HA state. For a hub with several pairs, it returns the first state that is not normal.
func (h *Health) PairState() string {
	for _, p := range h.Pairs {
		if p.State != "hot-standby" && p.State != "load-balancing" && p.State != "passive-backup" {
			return p.State
		}
	}
	if len(h.Pairs) == 0 {
		return ""
	}
	return h.Pairs[0].State
}

// askStatus sends status-get, or ha-heartbeat if that is not allowed.
func (c *Control) askStatus(ctx context.Context) (Health, error) {
	r, err := c.Ask(ctx, "status-get", nil)
	if errors.Is(err, ErrForbidden) || errors.Is(err, ErrUnsupported) {
		return c.askHeartbeat(ctx)
	}
	if err != nil {
		return Health{}, err
	}
	var content struct {
		Leases  string `json:"csv-lease-file"`
		PID     *int64 `json:"pid"`
		Uptime  *int64 `json:"uptime"`
		Reload  *int64 `json:"reload"`
		Sockets struct {
			Status string // ready, retrying or failed
			Errors []string
		}
		DHCP dhcpState  `json:"dhcp-state"`
		HA   []haStatus `json:"high-availability"`
	}
	if err := json.Unmarshal(r.Arguments, &content); err != nil {
		return Health{}, fmt.Errorf("status-get: %w: %w", ErrReply, err)
	}
	h := Health{Asked: r.asked, Leases: content.Leases, DisabledBy: content.DHCP.findCause()}
	if content.Sockets.Status != "ready" {
		h.SocketErrors = content.Sockets.Errors
	}
	if content.PID != nil && content.Uptime != nil && content.Reload != nil {
		up, loaded := min(max(*content.Uptime, -maxSeconds), maxSeconds), min(max(*content.Reload, -maxSeconds), maxSeconds)
		h.Process, h.Pid = true, *content.PID
		h.Started, h.Reloaded = TimeRangeOf(r.asked, r.received, up), TimeRangeOf(r.asked, r.received, loaded)
		h.reloads = c.reloads.note(h.Pid, r.asked, r.received, loaded)
	}
	h.Contact = r.asked
	for _, p := range content.HA {
		pair := p.toRelationship()
		pair.heard = TimeRangeOf(r.asked, r.received, min(p.Servers.Remote.Age, maxSeconds))
		if heard := pair.heard.earliest; p.Servers.Remote.LastState != p.Servers.Local.State {
			h.Contact = time.Time{}
		} else if heard.Before(h.Contact) {
			h.Contact = heard
		}
		h.Pairs = append(h.Pairs, pair)
	}
	return h, nil
}

// askHeartbeat gets the status with ha-heartbeat. The result has no pair if Kea lacks the HA hook, and one pair of unknown state if Kea forbids the command.
func (c *Control) askHeartbeat(ctx context.Context) (Health, error) {
	r, err := c.Ask(ctx, "ha-heartbeat", nil)
	switch {
	case errors.Is(err, ErrUnsupported):
		return Health{}, nil
	case errors.Is(err, ErrForbidden):
		return Health{Pairs: []HARelationship{{}}}, nil
	case err != nil:
		return Health{}, err
	}
	var content struct {
		State string `json:"state"`
	}
	if err := json.Unmarshal(r.Arguments, &content); err != nil {
		return Health{}, fmt.Errorf("ha-heartbeat: %w: %w", ErrReply, err)
	}
	return Health{Pairs: []HARelationship{{State: content.State}}}, nil
}
