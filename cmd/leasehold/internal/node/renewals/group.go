package renewals

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

const (
	day   = binding.Time(24 * time.Hour / time.Millisecond)
	never = binding.Time(math.MaxInt64)

	// Clients with a longer interval than this are watched only after a day: that shows whether they leave at night.
	shortInterval = binding.Time(5 * time.Minute / time.Millisecond)
	// A group is not watched if it has fewer transactions than this for each client that leaves without a word.
	transactionsPerLeaver = 8
	// memory is for about how many transactions of each client that is remembered.
	memory = 32
	// maxStall is how long a group stays stalled although some of its clients renew, or although nobody can retire its link.
	maxStall = 7 * day
)

// Place is where clients have their leases.
type Place struct {
	Link    netip.Prefix `json:"link"` // the link's first prefix
	Source  string       `json:"source"`
	RelayID string       `json:"relay_id,omitempty"` // in hex
	Sender  netip.Addr   `json:"sender,omitzero"`    // the address from which the relay sends, if the server stores it
}

// Lease is the newest lease of a client.
type Lease struct {
	ID    uint64       // differs between the clients of a group
	Last  binding.Time // the client's last transaction
	Valid uint32       // in seconds; not infinite
}

// Group is the clients at one place.
type Group struct {
	state
	history history

	// Only the goroutine that counts uses these fields.
	horizon       binding.Time // of the count under way; 0: it has not met the group yet
	tally         tally
	samples, next []sample
}

// state is what a tracker knows of a group, and keeps in its file.
type state struct {
	Place
	habit
	Began   binding.Time `json:"began"`   // when the group was first counted
	Checked binding.Time `json:"checked"` // up to when it is counted

	// When a server of a pair was down: the last time, and the longest before it whose leases may still run. See mayRebind.
	Lacked       span `json:"lacked"`
	LackedBefore span `json:"lacked_before"`

	// These follow the group only while its clients renew, so in a stall they describe the time before it.
	Since   binding.Time `json:"since"`   // the newest transaction
	Usual   float64      `json:"usual"`   // the most punctual clients of about the last day
	Watched bool         `json:"watched"` // whether its clients are known to renew
	Defined bool         `json:"defined"` // whether a source defines the link

	Relay string `json:"relay,omitempty"` // the name that its relay had last; after a restart, a node may not know it

	Came float64 `json:"came"` // transactions, of about the last rounds: see memory
	Left float64 `json:"left"` // clients that have left without a word in the same time

	UsualLate float64 `json:"usual_late"` // the largest share of late clients of about the last week, outside of stalls
	PeakLate  float64 `json:"peak_late"`  // the same since it was last low. It is not usual until it has fallen again

	Partial     bool         `json:"partial"`      // whether it is stalled because unusually many clients are late, although others renew
	Retrying    bool         `json:"retrying"`     // whether it is stalled because its clients get no replies
	Missed      uint32       `json:"missed"`       // renewals that were due after Since, and did not come in time
	FirstMissed binding.Time `json:"first_missed"` // when the first of them was late
	Offline     binding.Time `json:"offline"`      // when the first of those leases ends
	Late        uint32       `json:"late"`         // those of them that are still late, or have ended
	Fresh       uint32       `json:"fresh"`        // punctual clients with a transaction just before Since, or later
	Renewed     uint32       `json:"renewed"`      // those of them with one after Since
}

// span is a time with both its ends.
type span struct {
	From  binding.Time `json:"from"`
	Until binding.Time `json:"until"`
}

func (s span) length() binding.Time         { return s.Until - s.From }
func (s span) contains(t binding.Time) bool { return s.From <= t && t <= s.Until }

// tally is the result of one count of a group.
type tally struct {
	punctual, fresh, renewed, late uint32
	came, missed, left             uint32 // since the last count
	newest                         binding.Time
	firstMissed, offline, nextLate binding.Time

	allLate              uint32 // also those that were late before Since
	unbound              uint32 // those of them that have not rebound either
	oldest, oldestExpiry binding.Time
}

func newTally() tally {
	return tally{firstMissed: never, offline: never, nextLate: never, oldest: never, oldestExpiry: never}
}

// Count adds a client to the count under way. Clients must come in about the same order each time. g may be nil.
func (g *Group) Count(l Lease) {
	if g == nil {
		return
	}
	c := &g.tally
	if len(g.next) < maxSamples {
		s := sample{id: l.ID, last: l.Last}
		if i := slices.IndexFunc(g.samples, func(s sample) bool { return s.id == l.ID }); i >= 0 {
			s = g.samples[i]
		}
		if l.Last > s.last && g.mayRebind(s.last) { // this interval must not become its habit
			s.previous = 0
		}
		g.next = append(g.next, s.follow(l))
	}
	if c.newest = max(c.newest, l.Last); g.isNew(l.Last) {
		c.came++
	}
	if g.Interval == 0 {
		c.punctual++
		return
	}
	after, slack := g.lateAfter(l.Valid)
	life := binding.Time(l.Valid) * 1000
	rebound := life * 29 / 32 // a little after the latest usual time to rebind, which is 7/8 (RFC 2131 4.4.5)
	if g.mayRebind(l.Last) {
		after = rebound
	}
	late, expiry := l.Last+after, l.Last+life
	if late > g.horizon {
		c.punctual, c.nextLate = c.punctual+1, min(c.nextLate, late)
		if l.Last > g.Since-slack {
			c.fresh++
		}
		if l.Last > g.Since {
			c.renewed++
		}
		return
	}
	if c.allLate, c.oldest, c.oldestExpiry = c.allLate+1, min(c.oldest, l.Last), min(c.oldestExpiry, expiry); g.isNew(late) {
		c.missed++
	}
	if g.isNew(l.Last + rebound) { // some clients are always a little late
		c.left++
	}
	if l.Last+rebound <= g.horizon {
		c.unbound++
	}
	if late > g.Since-slack {
		c.late, c.firstMissed, c.offline = c.late+1, min(c.firstMissed, late), min(c.offline, expiry)
	}
}

// noteLackingServer notes that a server of a pair may be down during the count under way.
func (g *Group) noteLackingServer() {
	if g.Lacked.Until < g.Checked { // it was there at the last count
		if g.LackedBefore.Until+binding.Time(g.Valid)*1000 < g.horizon || g.LackedBefore.length() < g.Lacked.length() {
			g.LackedBefore = g.Lacked
		}
		g.Lacked.From = g.Checked
	}
	g.Lacked.Until = g.horizon
}

// mayRebind reports whether a client with this last transaction may renew in vain, so that it is late only if it does not rebind. That is so if
// a server of its pair was down when its renewal was due, or when it got its lease: then it asks the wrong one. A reload excuses few clients.
func (g *Group) mayRebind(last binding.Time) bool {
	return g.Lacked.Until >= g.horizon || g.meetsOutage(last, 0)
}

// meetsOutage reports whether a transaction, or the renewal after it, fell into an outage of a server that has lasted at least so long.
func (g *Group) meetsOutage(last, least binding.Time) bool {
	meets := func(s span) bool { return s.length() >= least && (s.contains(last) || s.contains(last+g.Interval)) }
	return meets(g.Lacked) || meets(g.LackedBefore)
}

// isNew reports whether a time lies between the last count and this one.
func (g *Group) isNew(t binding.Time) bool { return g.Checked != 0 && g.Checked < t && t <= g.horizon }

// isStalled reports whether far more renewals are missing than have come.
func (s *state) isStalled() bool { return s.Missed > 2*s.Fresh }

// lags reports whether far more clients are late in the count under way than is usual here.
func (g *Group) lags() bool {
	return g.Watched && g.tally.allLate >= minMissed && float64(g.tally.allLate) >= (0.2+2*g.UsualLate)*g.Usual
}

// lagsInPart reports whether the group lags, while others of its clients renew.
func (g *Group) lagsInPart() bool {
	return g.lags() && (g.Partial || g.tally.renewed > 0 || !g.isStalled())
}

// failsToRebind reports whether the group lags in part, and those clients do not get to another server either.
func (g *Group) failsToRebind() bool { return g.lagsInPart() && g.tally.unbound > g.tally.allLate/16 }

// finishCount draws the conclusions from the count under way. defined says whether a source defines the link now, and unbound whether clients
// of its source fail to rebind, here or at another place.
func (g *Group) finishCount(defined, unbound bool) {
	c, elapsed := &g.tally, g.horizon-cmp.Or(g.Checked, g.horizon)
	g.samples, g.next = g.next, g.samples[:0]
	if g.horizon <= g.Checked { // its agent is away
		return
	}
	g.Began, g.Checked = cmp.Or(g.Began, g.horizon), g.horizon
	if !g.Watched || !g.isStalled() { // a fault says nothing about the clients
		g.Left += float64(c.left)
	}
	if g.Came += float64(c.came); g.Came > memory*max(g.Usual, 1) {
		g.Came, g.Left = g.Came/2, g.Left/2
	}
	if !g.isStalled() {
		g.Defined = defined
	}
	if g.Retrying = g.noteRetries(); g.Retrying {
		return
	}
	g.Missed, g.Fresh, g.Renewed = max(g.Missed+c.missed, c.late), c.fresh, c.renewed
	if g.Late = max(c.late, g.Missed-min(g.Missed, c.renewed)); c.late > 0 {
		g.FirstMissed = cmp.Or(g.FirstMissed, c.firstMissed)
		if g.Offline == 0 || g.Offline > g.horizon+settleTime {
			g.Offline = c.offline
		}
	}
	g.notePartialStall(elapsed, unbound)
	if c.newest <= g.Since || g.isStalled() && g.horizon-g.Since < maxStall {
		return
	}
	if h, known := findHabit(g.samples); known {
		g.habit = h
	}
	g.Since, g.Partial, g.Missed, g.Late, g.FirstMissed, g.Offline = c.newest, false, 0, 0, 0, 0
	g.Usual = max(float64(c.punctual), g.Usual*(1-float64(elapsed)/float64(2*day)))
	g.Watched = g.lags() || // that may become a partial stall
		g.Interval > 0 && (g.Interval < shortInterval || g.horizon-g.Began >= day) && g.Came >= transactionsPerLeaver*g.Left &&
			2*float64(c.punctual) >= g.Usual // else they are leaving one by one, as in the evening
}

// notePartialStall keeps a group stalled from when far more of its clients are late than usual, until half of them are back. So a fault that
// spares some clients counts, but not the evening of a place where that happens each day, nor a server whose clients rebind to another:
// unbound must say that some clients of the source do not.
func (g *Group) notePartialStall(elapsed binding.Time, unbound bool) {
	c := &g.tally
	share := float64(c.allLate) / max(g.Usual, 1)
	switch {
	case g.Partial:
		g.Missed = min(g.Missed, uint32(g.Usual+0.5))
		g.Partial = float64(c.punctual) < g.Usual-float64(g.Missed)/2
	case unbound && g.lagsInPart() && g.PeakLate > 0:
		after, _ := g.lateAfter(g.Valid)
		g.Partial, g.Since, g.Missed, g.FirstMissed, g.Offline = true, c.oldest, c.allLate, c.oldest+after, c.oldestExpiry
	}
	g.UsualLate *= max(1-float64(elapsed)/float64(maxStall), 0)
	switch {
	case g.Partial:
		g.Fresh, g.Late, g.PeakLate = 0, max(c.allLate, uint32(max(g.Usual-float64(c.punctual), 0))), 0
	case g.Watched && g.isStalled():
		g.PeakLate = 0
	case share < g.PeakLate/2:
		g.UsualLate, g.PeakLate = max(g.UsualLate, g.PeakLate), 0
	case c.missed > 0: // else these are the last clients of a stall
		g.PeakLate = max(g.PeakLate, share)
	}
}
