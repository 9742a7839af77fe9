package iscdhcp

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// restartTime is how long a pair may be outside the state normal when one dhcpd restarts.
const restartTime = time.Minute

// reportLag is how much later the partner's agent may report the state normal. Until then the cluster must see that this side is new.
const reportLag = 10 * time.Second

// stoppedState stands for the state of a dhcpd that does not run. Its lease file still has the last one.
const stoppedState = "stopped"

// relationships has what the lease file says of dhcpd's failover pairs. The zero value is ready, and safe for concurrent use.
type relationships struct {
	mu    sync.Mutex
	pairs map[string]relationship
}

type relationship struct {
	state, partner string    // partner is empty if dhcpd does not hear it
	unusualSince   time.Time // zero once both have been normal for reportLag
	lastUnusual    time.Time
	isHeldBack     bool
}

// isHeldBack reports whether the last known state of the failover partner stops dhcpd from answering any client. In that case dhcpd's own state does
// not matter. See dhcp_failover_set_service_state in dhcpd's server/failover.c.
func (s failoverState) isHeldBack() bool {
	return slices.Contains([]string{"partner-down", "potential-conflict", "conflict-done", "resolution-interrupted"}, s.partner)
}

// heardState returns the partner's state if it is current. The file keeps the last one that dhcpd has heard.
func (s failoverState) heardState() string {
	switch {
	case s.my == "normal":
		return cmp.Or(s.partner, s.my)
	case s.my == "partner-down" && !strings.HasPrefix(s.partner, "recover"):
	case strings.HasSuffix(s.my, "-interrupted"), s.my == "startup", s.partner == "unknown-state":
	default:
		return s.partner
	}
	return ""
}

// note takes the states of the lease file.
func (r *relationships) note(states failoverStates, stopped bool, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pairs == nil {
		r.pairs = map[string]relationship{}
	}
	maps.DeleteFunc(r.pairs, func(name string, _ relationship) bool { return states[name].my == "" })
	for name, s := range states {
		before, next := r.pairs[name], relationship{state: s.my, partner: s.heardState(), isHeldBack: s.isHeldBack()}
		if stopped {
			next = relationship{state: stoppedState}
		}
		switch next.lastUnusual = now; {
		case next.state == "normal" && next.partner == "normal":
			if next.lastUnusual = cmp.Or(before.lastUnusual, now); now.Sub(next.lastUnusual) < reportLag {
				next.unusualSince = next.lastUnusual
			}
		case stopped != (before.state == stoppedState):
			next.unusualSince = now
		default:
			next.unusualSince = cmp.Or(before.unusualSince, now)
		}
		r.pairs[name] = next
	}
}

// report returns the relationships for the cluster, or nil.
func (r *relationships) report(now time.Time) *feed.Service {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.pairs) == 0 {
		return nil
	}
	var s feed.Service
	for _, name := range slices.Sorted(maps.Keys(r.pairs)) {
		p := r.pairs[name]
		x := &ingestv1.Relationship{Name: toUTF8(strings.Trim(name, `"`)), Mode: "failover",
			State: toUTF8(p.state), PartnerState: toUTF8(p.partner),
			UnusualMs: uint64(now.Sub(cmp.Or(p.unusualSince, now)).Milliseconds()), PatienceMs: uint64(restartTime.Milliseconds())}
		if p.state == "normal" && p.partner == "normal" {
			x.NormalMs = uint64(now.Sub(p.lastUnusual).Milliseconds())
		}
		if p.isHeldBack {
			x.DisabledBy = "partner"
		}
		s.Relationships = append(s.Relationships, x)
	}
	return &s
}

// toUTF8 makes text of a file fit for protobuf.
func toUTF8(text string) string { return strings.ToValidUTF8(text, "?") }
