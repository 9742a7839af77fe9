package control

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// HARelationship is one relationship of the HA hook.
type HARelationship struct {
	State       string // of this server
	Interrupted bool   // its partner does not answer it

	status       *haStatus // nil if Kea allows only ha-heartbeat
	heard        timeRange // when the partner last answered a heartbeat
	unusualSince time.Time // zero while all is normal
	troubleSince time.Time // the same, but a start of Kea does not reset it
	aloneSince   time.Time // zero while the partner answers
	normalSince  time.Time // since when the relationship has been normal; zero while it is not
}

// haStatus is one relationship in the answer to status-get.
type haStatus struct {
	Mode    string `json:"ha-mode"`
	Servers struct {
		Local struct {
			State  string
			Scopes []string // the servers whose clients it serves; nil: it does not say
		}
		Remote struct {
			Interrupted bool     `json:"communication-interrupted"` // since max-response-delay, 60 s by default
			Age         int64    `json:"age"`                       // seconds since the partner's last state came
			LastState   string   `json:"last-state"`                // "unavailable" since the first heartbeat without answer
			LastScopes  []string `json:"last-scopes"`
		}
	} `json:"ha-servers"`
}

// countScopes returns how many scopes the relationship has. A standby has no clients of its own.
func (s *haStatus) countScopes() int {
	if s.Mode == "load-balancing" {
		return 2
	}
	return 1
}

func (s *haStatus) toRelationship() HARelationship {
	local, remote := &s.Servers.Local, &s.Servers.Remote
	return HARelationship{State: local.State, Interrupted: remote.Interrupted || remote.LastState == "unavailable", status: s}
}

// isNormal reports whether this Kea sees nothing that could make the relationship unwell.
func (p *HARelationship) isNormal() bool {
	s := p.status
	if s == nil || p.Interrupted || p.State != s.Mode {
		return false
	}
	local, remote := &s.Servers.Local, &s.Servers.Remote
	return (remote.LastState == s.Mode || s.Mode == "passive-backup") && len(local.Scopes)+len(remote.LastScopes) == s.countScopes()
}

// dhcpState says who has switched Kea's service off. Kea 3.0 reports it.
type dhcpState struct {
	Disabled   bool    `json:"globally-disabled"`
	ByUser     bool    `json:"disabled-by-user"`
	ByDatabase []int64 `json:"disabled-by-db-connection"`
}

func (s *dhcpState) findCause() string {
	switch {
	case !s.Disabled:
		return ""
	case s.ByUser:
		return "user"
	case len(s.ByDatabase) > 0:
		return "database"
	}
	return "ha"
}

// longAbsence tells a server that returns from one that comes and goes.
const longAbsence = time.Minute

// notePairTimes notes since when each relationship has been unusual. That time runs on while its states change, because a sync that fails
// goes round for ever. It begins again when Kea starts, its partner returns, or it has fetched leases. last is the status before, or nil.
func (h *Health) notePairTimes(last *Health, hasFetched bool) {
	h.Pairs, h.behindSince = slices.Clone(h.Pairs), time.Time{}
	if last != nil && !h.Informed() {
		h.behindSince = last.behindSince
	}
	if h.Behind() {
		h.behindSince = cmp.Or(h.behindSince, h.Asked)
	}
	for i := range h.Pairs {
		p, before := &h.Pairs[i], HARelationship{}
		if last != nil && i < len(last.Pairs) {
			before = last.Pairs[i]
		}
		p.troubleSince = cmp.Or(before.troubleSince, h.Asked)
		if last != nil && last.reloads != h.reloads {
			before = HARelationship{}
			if h.Asked.Sub(last.Reloaded.latest) < longAbsence && h.Asked.Sub(p.troubleSince) >= 2*longAbsence { // it crashes again and again
				before.unusualSince = p.troubleSince
			}
		}
		if hasFetched && before.State == "syncing" {
			before.unusualSince = h.Asked
		}
		p.unusualSince, p.aloneSince, p.normalSince = cmp.Or(before.unusualSince, h.Asked), time.Time{}, time.Time{}
		switch {
		case p.State == "syncing": // it sends no heartbeats, so its partner only seems to be away
		case p.Interrupted:
			p.aloneSince = cmp.Or(before.aloneSince, h.Asked)
		case p.isNormal() && h.DisabledBy == "":
			p.unusualSince, p.troubleSince, p.normalSince = time.Time{}, time.Time{}, cmp.Or(before.normalSince, h.Asked)
		case !before.aloneSince.IsZero() && h.Asked.Sub(before.aloneSince) >= longAbsence:
			p.unusualSince = h.Asked
		}
	}
}

// NoteStored takes the transaction time of a lease that Kea has just stored. Only a lease from before a sync shows that the sync advances: newer
// ones also come between two attempts that fail. c may be nil.
func (c *Control) NoteStored(transaction time.Time) {
	if c == nil {
		return
	}
	if h := c.Last.Load(); h != nil && transaction.Before(h.behindSince) {
		c.hasFetched.Store(true)
	}
}

// A Kea that starts changes its state with each heartbeat, or waits for max-response-delay if it is alone.
// The least time is longer than a poll, so that two restarts do not look like one.
const (
	heartbeatsOfRestart = 5
	leastPatience       = 15 * time.Second
)

// ReportPairs returns the relationships for the cluster, with the names and timers of Kea's configuration.
func (h *Health) ReportPairs(setup *input.Setup) (all []*ingestv1.Relationship) {
	for i, p := range h.Pairs {
		if p.status == nil {
			continue
		}
		config := keaconfig.DefaultPair()
		if len(setup.Pairs) == len(h.Pairs) {
			config = setup.Pairs[i]
		}
		local, remote := &p.status.Servers.Local, &p.status.Servers.Remote
		r := &ingestv1.Relationship{Name: strings.ToValidUTF8(config.Name(), "?"), Mode: p.status.Mode, State: p.State, Scopes: local.Scopes,
			Partner:     strings.ToValidUTF8(config.Partner, "?"),
			Interrupted: remote.Interrupted, DisabledBy: h.DisabledBy, SendsNoLeases: setup.NoUpdates && setup.Database == 0 && len(h.Pairs) == 1,
			PatienceMs: uint64(max(config.MaxResponseDelay+config.HeartbeatDelay, heartbeatsOfRestart*config.HeartbeatDelay, leastPatience).Milliseconds())}
		r.NormalMs = uint64(h.Asked.Sub(cmp.Or(p.normalSince, h.Asked)).Milliseconds())
		r.SyncsNoLeases = config.SyncsNoLeases && config.Own != "" && setup.Database == 0 && !r.SendsNoLeases
		if !p.unusualSince.IsZero() {
			r.UnusualMs = uint64(max(h.Asked.Sub(p.unusualSince).Milliseconds(), 1))
		}
		if !p.Interrupted {
			r.PartnerState, r.PartnerScopes = remote.LastState, remote.LastScopes
		}
		all = append(all, r)
	}
	return all
}
