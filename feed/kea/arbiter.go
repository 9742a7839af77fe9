package kea

import (
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// Bounds of what recent remembers, and what it takes for late.
const (
	recentFor  = time.Minute
	recentMost = 1 << 16
	seenMost   = 16               // contents of one address and second that the file has told
	lateAfter  = 10 * time.Second // from the transaction to the push: Kea has kept it back, and what it says may be over
	steppedBy  = 20               // seconds by which a push is older than the one before: no reordering, but Kea's clock was set back
	tieWithin  = time.Second      // between pushes of which nobody can tell the order
	lagging    = 15 * time.Second // that a Kea may lack what its HA partner has just given
)

// arbiter is the arbiter among the ways by which the same lease arrives: pushes, the lines of the lease file, and what was seen when
// Kea was looked at. It remembers, for each address that was pushed or whose line was read, what was said last, for a while.
//
//	push    newer takes effect, older is left out; equal seconds: the later arrival, and Kea is asked which it is
//	event   takes effect in the file's order, as soon as the file has got to what was pushed
//	look    newer takes effect, older is left out; equal seconds and not the same: if Kea was asked after the push had arrived,
//	        because Kea writes before it sends
//
// It is used by one goroutine.
type arbiter struct {
	followed bool // the lease file is followed: it settles what pushes leave open
	asking   bool // Kea can be asked for a lease: it settles that too
	updated  bool // Kea has an HA partner, whose late update it may store over a newer lease
	heard    bool // whether a line of the file was once read just after Kea had written it

	now       time.Time // as of which it forgets
	known     map[netip.Addr]*addressState
	order     []touch   // of when sayings were touched, oldest first
	forgotten time.Time // the newest arrival that was forgotten
	statement uint64    // the full statement that is open, or was last
	hold      time.Time // what was touched since is not forgotten: a full statement is open; zero: none is
	loaded    time.Time // when Kea had surely loaded its leases: it may have lost what came before; zero: not known

	released map[netip.Addr]int64 // the last transactions of leases whose release was pushed, until the lease file shows their end
}

// addressState is what is known of an address.
type addressState struct {
	row       record.Row // the last that took effect; without what only a lease in force has when it is an end
	live      bool
	content   uint64
	cltt      int64
	arrived   time.Time // when; of a look: when Kea was asked
	conn      uint64    // by which connection it was pushed; 0: another way
	mixed     bool      // with this cltt, other connections or ways have told of it too
	ahead     bool      // it did not come from the lease file, which has not got so far yet
	told      bool      // it came from the lease file
	statement uint64    // in which it was stated last
	seen      []uint64  // contents with this cltt that the file has told
	touched   time.Time
}

type touch struct {
	address netip.Addr
	touched time.Time
}

func newArbiter(followed, asking bool) *arbiter {
	return &arbiter{followed: followed, asking: asking, known: map[netip.Addr]*addressState{}, released: map[netip.Addr]int64{}}
}

// decision is what becomes of a row.
type decision struct {
	take  bool
	ask   bool        // Kea is to be asked what is so
	again *record.Row // what has to be stated instead, because the statement under way has not had it
	vague bool        // it may be older than what was forgotten meanwhile
}

// push rules on a row that Kea pushed; late is whether it came so long after its transaction that it may be over.
func (c *arbiter) push(r *record.Row, arrived time.Time, conn uint64, late bool) decision {
	s := c.known[r.Prefix.Addr()]
	if c.followed && r.State == record.StateReleased && (s == nil || s.live || !s.told) {
		if len(c.released) == recentMost { // the lease file is not read
			clear(c.released)
		}
		c.released[r.Prefix.Addr()] = r.Transaction()
	}
	v := decision{take: true}
	switch {
	case late && c.followed: // the lease file already had this change, and those after it
		v = decision{ask: s == nil && c.asking}
	case s == nil && !r.Leased() && c.heard: // an end without its time: the client may have a newer lease. The lease file will show it
		v.take = false
	case s == nil:
		v.ask = late && c.asking
	default:
		v = c.decideKnown(s, r, arrived, conn)
	}
	if v.take {
		c.enter(r, arrived, conn, false)
	}
	return v
}

func (c *arbiter) decideKnown(s *addressState, r *record.Row, arrived time.Time, conn uint64) decision {
	cltt, content := r.Transaction(), record.ContentOf(r)
	settled := !c.followed && c.asking // what is open is to be asked for
	switch {
	case cltt > s.cltt:
		return decision{take: true}
	case cltt < s.cltt:
		return decision{take: !c.followed && !c.asking && s.cltt-cltt > steppedBy, ask: settled}
	case content == s.content:
		return decision{take: true, ask: settled && s.mixed} // what was asked for does not count any more
	case c.followed:
		for _, told := range s.seen {
			if told == content {
				return decision{} // the file is past it
			}
		}
		return decision{take: true}
	case s.conn == conn && !s.mixed:
		return decision{take: true}
	case settled:
		return decision{take: true, ask: true}
	case arrived.Sub(s.arrived) > tieWithin:
		return decision{take: true}
	}
	return decision{take: !r.Leased() || s.live} // the end wins
}

// event rules on a line of Kea's lease file that has just been read.
func (c *arbiter) event(r *record.Row) decision {
	c.heard = true
	c.markRelease(r)
	s := c.known[r.Prefix.Addr()]
	if s != nil && s.ahead && r.Transaction() < s.cltt && (!c.updated || len(s.seen) == 0) {
		return decision{}
	}
	s = c.enter(r, c.now, 0, true)
	if len(s.seen) < seenMost {
		s.seen = append(s.seen, s.content)
	}
	return decision{take: true}
}

// markRelease gives a line that deletes a lease the state of a release, if Kea has pushed that. Kea before 3.0 writes both alike, but only a
// release also ends the lease of an HA partner.
func (c *arbiter) markRelease(r *record.Row) {
	at, pushed := c.released[r.Prefix.Addr()]
	if !pushed || r.Transaction() < at || r.Transaction() == at && r.Leased() {
		return
	}
	delete(c.released, r.Prefix.Addr())
	if r.Transaction() == at && r.State == record.StateDefault {
		r.State = record.StateReleased
	}
}

// look rules on a row that was seen when the lease file was surveyed (file) or Kea was asked for a page.
func (c *arbiter) look(r *record.Row, asked time.Time, file bool) decision {
	s := c.known[r.Prefix.Addr()]
	if s == nil {
		return decision{take: true, vague: !asked.After(c.forgotten)}
	}
	cltt := r.Transaction()
	switch {
	case file && s.told:
	case cltt > s.cltt, c.updated && asked.After(s.arrived):
	case cltt == s.cltt && (record.ContentOf(r) == s.content || asked.After(s.arrived)):
	default:
		return decision{again: c.restated(s)}
	}
	if s.arrived.After(asked) {
		asked = s.arrived // what was pushed then still counts
	}
	c.enter(r, asked, 0, file)
	return decision{take: true}
}

// found reports whether to send a lease that Kea has returned for a key of a look. It remembers the lease, so that no older page replaces it.
func (c *arbiter) found(r *record.Row, asked time.Time) bool {
	if s := c.known[r.Prefix.Addr()]; s != nil {
		if cltt := r.Transaction(); cltt < s.cltt && !c.updated || cltt <= s.cltt && !asked.After(s.arrived) {
			return false
		}
		asked = later(asked, s.arrived)
	}
	c.enter(r, asked, 0, false)
	return true
}

// answer rules on what Kea said when it was asked for an address; r is nil when it has no lease of it.
func (c *arbiter) answer(a netip.Addr, r *record.Row, asked time.Time) decision {
	s := c.known[a]
	switch {
	case s != nil && !asked.After(s.arrived):
		return decision{} // something came meanwhile
	case r != nil:
		c.enter(r, asked, 0, false)
	case s != nil:
		s.row, s.live, s.content, s.arrived, s.conn = record.Row{Prefix: s.row.Prefix, Kind: s.row.Kind, Expire: s.cltt}, false, record.ContentEnded, asked, 0
		s.statement = c.statement
	}
	return decision{take: true}
}

// transaction returns the newest known transaction of an address of Kea's, in seconds since 1970; 0 if none is known.
func (c *arbiter) transaction(a netip.Addr) int64 {
	if s := c.known[a]; s != nil {
		return s.cltt
	}
	return 0
}

// restated is what a row of Kea that is left out leaves to be stated; nil: nothing. What came before Kea has loaded its leases is not stated: Kea has lost
// it, perhaps because somebody gave it an old lease file. If it were stated as Kea's, the next list without it would end it.
func (c *arbiter) restated(s *addressState) *record.Row {
	if !s.live || s.statement == c.statement || s.arrived.Before(c.loaded) {
		return nil
	}
	s.statement = c.statement
	return &s.row
}

// enter makes a row of Kea what is known of its address.
func (c *arbiter) enter(r *record.Row, arrived time.Time, conn uint64, told bool) *addressState {
	a := r.Prefix.Addr()
	s := c.known[a]
	if s == nil {
		s = new(addressState)
		c.known[a] = s
	}
	if cltt := r.Transaction(); cltt != s.cltt || s.touched.IsZero() {
		s.cltt, s.seen, s.mixed = cltt, s.seen[:0], false
	} else if s.conn != conn {
		s.mixed = true
	}
	s.content, s.live, s.arrived, s.conn, s.statement = record.ContentOf(r), r.Leased(), arrived, conn, c.statement
	s.row = record.Row{Prefix: r.Prefix, Kind: r.Kind, Expire: s.cltt}
	if s.live {
		s.row = *r
	}
	s.ahead, s.told = c.followed && !told, told
	if !s.touched.Equal(c.now) {
		s.touched = c.now
		c.order = append(c.order, touch{a, c.now})
	}
	return s
}

// advance sets the time, and forgets what Kea has said that is older than a while, and what is too much.
func (c *arbiter) advance(now time.Time) {
	c.now = now
	n := 0
	for _, v := range c.order {
		s := c.known[v.address]
		if s != nil && s.touched.Equal(v.touched) {
			young := now.Sub(v.touched) < recentFor || (!c.hold.IsZero() && !v.touched.Before(c.hold))
			if young && len(c.known) <= recentMost {
				break
			}
			delete(c.known, v.address)
			if s.arrived.After(c.forgotten) {
				c.forgotten = s.arrived
			}
		}
		n++
	}
	c.order = c.order[n:]
}

// begin notes that a full statement of Kea's leases begins. However long it takes, what it may lack is remembered until it
// is over.
func (c *arbiter) begin() {
	c.statement++
	c.hold = c.now.Add(-lagging)
}

// endResync notes that no full statement of Kea's leases is open.
func (c *arbiter) endResync() { c.hold = time.Time{} }

// notResynced gives each lease that the statement did not have although it may be there: what was pushed after Kea was first looked at;
// with pages, also what was pushed shortly before, because a Kea may get a lease from its HA partner after we do: ask tells that it
// has to be asked for them. It leaves out what came before Kea has loaded its leases: Kea may have lost it then, so its answer would prove nothing.
func (c *arbiter) notResynced(looked time.Time, file bool, f func(r *record.Row, ask bool) error) error {
	since := looked
	if !file {
		if since = looked.Add(-lagging); c.loaded.After(since) {
			since = c.loaded
		}
	}
	for _, s := range c.known {
		if !s.live || s.statement == c.statement || s.arrived.Before(since) || (s.told && file) {
			continue
		}
		s.statement = c.statement
		if err := f(&s.row, !file); err != nil {
			return err
		}
	}
	return nil
}

// current tells whether a row of Kea is still what is known of its address.
func (c *arbiter) current(r *record.Row) bool {
	s := c.known[r.Prefix.Addr()]
	return s == nil || (s.cltt == r.Transaction() && s.content == record.ContentOf(r))
}
