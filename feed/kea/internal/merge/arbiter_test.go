package merge

import (
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
)

const someCLTT = 1795424694

func leaseRow(client byte, cltt int64) record.Row {
	return record.Row{Prefix: netip.MustParsePrefix("2001:db8::1/128"), Kind: binding.NA, DUID: []byte{0, 3, client}, IAID: 7, Valid: 7200, Preferred: 3600,
		Expire: cltt + 7200, Subnet: []byte("1")}
}

func releasedRow(client byte, cltt int64) record.Row {
	r := leaseRow(client, cltt)
	r.State = record.StateReleased
	return r
}

// TestRulings goes through the table of the arbiter: what was known, what comes, what follows.
func TestRulings(t *testing.T) {
	began := time.Unix(someCLTT+5, 0)
	at := func(seconds float64) time.Time { return began.Add(time.Duration(seconds * float64(time.Second))) }
	type piece struct {
		kind  string // push, event, look (a page), survey
		conn  uint64
		row   record.Row
		at    float64
		late  bool
		want  Decision
		again bool
	}
	take, leave := Decision{Send: true}, Decision{}
	push := func(conn uint64, at float64, r record.Row, want Decision) piece {
		return piece{kind: "push", conn: conn, row: r, at: at, want: want}
	}
	event := func(at float64, r record.Row, want Decision) piece {
		return piece{kind: "event", row: r, at: at, want: want}
	}
	look := func(at float64, r record.Row, want Decision) piece {
		return piece{kind: "look", row: r, at: at, want: want}
	}
	survey := func(at float64, r record.Row, want Decision) piece {
		return piece{kind: "survey", row: r, at: at, want: want}
	}
	a0, a1, b0 := leaseRow('a', someCLTT), leaseRow('a', someCLTT+1), leaseRow('b', someCLTT)
	x0 := releasedRow('a', someCLTT)
	for name, tc := range map[string]struct {
		followed, asking bool
		pieces           []piece
	}{
		"newer pushes take effect":              {pieces: []piece{push(1, 0, a0, take), push(2, 1, a1, take)}},
		"an older push is left out":             {pieces: []piece{push(1, 0, a1, take), push(2, 1, a0, leave)}},
		"an older push: Kea is asked":           {asking: true, pieces: []piece{push(1, 0, a1, take), push(2, 1, a0, Decision{Ask: true})}},
		"an older push, the file will tell":     {followed: true, asking: true, pieces: []piece{push(1, 0, a1, take), push(2, 1, a0, leave)}},
		"Kea's clock was set back":              {pieces: []piece{push(1, 0, leaseRow('a', someCLTT+60), take), push(1, 1, a0, take)}},
		"the same again":                        {asking: true, pieces: []piece{push(1, 0, a0, take), push(2, 0, a0, take)}},
		"a tie on one connection":               {asking: true, pieces: []piece{push(1, 0, a0, take), push(1, 0, x0, take), push(1, 0, b0, take)}},
		"a tie on two: Kea is asked":            {asking: true, pieces: []piece{push(1, 0, a0, take), push(2, 0, x0, Decision{Send: true, Ask: true})}},
		"a tie on two: the end wins":            {pieces: []piece{push(1, 0, a0, take), push(2, 0.1, x0, take)}},
		"a tie on two: the end stays":           {pieces: []piece{push(1, 0, x0, take), push(2, 0.1, a0, leave)}},
		"a tie on two, long after":              {pieces: []piece{push(1, 0, x0, take), push(2, 1.1, a0, take)}},
		"late news: Kea is asked":               {asking: true, pieces: []piece{{kind: "push", conn: 1, row: a0, late: true, want: Decision{Send: true, Ask: true}}}},
		"late news, the file has told":          {followed: true, pieces: []piece{{kind: "push", conn: 1, row: a0, late: true, want: leave}}},
		"late news of what the file has ended":  {followed: true, pieces: []piece{event(0, x0, take), {kind: "push", conn: 1, row: a0, at: 1, late: true, want: leave}}},
		"an end of long ago, the file has told": {followed: true, pieces: []piece{event(0, a1, take), push(1, 130, x0, leave)}},
		"late news, nobody else tells":          {pieces: []piece{{kind: "push", conn: 1, row: a0, late: true, want: take}}},
		"the file after the clock was set back": {followed: true, pieces: []piece{push(1, 0, leaseRow('b', someCLTT+600), take), event(1, a0, take)}},
		"the file repeats a push":               {followed: true, pieces: []piece{push(1, 0, a0, take), event(1, a0, take)}},
		"the file is behind a push":             {followed: true, pieces: []piece{push(1, 0, a1, take), event(1, a0, leave), event(1, a1, take), event(2, x0, take)}},
		"the file's order in one second":        {followed: true, pieces: []piece{push(1, 0, x0, take), event(1, a0, take), event(1, x0, take)}},
		"a push behind the file":                {followed: true, pieces: []piece{event(0, a0, take), event(0, x0, take), push(1, 1, a0, leave), push(1, 1, x0, take)}},
		"a push before the file":                {followed: true, pieces: []piece{event(0, a0, take), push(1, 1, x0, take), event(1, x0, take)}},
		"the file after the clock was set":      {followed: true, pieces: []piece{event(0, a1, take), event(1, a0, take)}},
		"a page asked before a push":            {asking: true, pieces: []piece{push(1, 1, x0, take), look(0, a0, leave)}},
		"a page asked after a push":             {asking: true, pieces: []piece{push(1, 1, a0, take), look(2, x0, take)}},
		"a page that says the same":             {asking: true, pieces: []piece{push(1, 1, a0, take), look(0, a0, take)}},
		"a page with something newer":           {asking: true, pieces: []piece{push(1, 1, a0, take), look(0, a1, take)}},
		"a page that lags behind":               {asking: true, pieces: []piece{push(1, 1, a1, take), look(2, a0, leave)}},
		"a survey after the file's own events":  {followed: true, pieces: []piece{event(1, a1, take), survey(0, a0, take)}},
		"a survey before a push":                {followed: true, pieces: []piece{push(1, 1, x0, take), survey(0, a0, leave)}},
		"another resync: left out, but sent again": {asking: true, pieces: []piece{push(1, 1, a1, take), {kind: "resync"},
			{kind: "look", row: a0, at: 2, again: true}, {kind: "look", row: a0, at: 2}}},
	} {
		t.Run(name, func(t *testing.T) {
			c := New(input.Roles{Journal: tc.followed, Lister: tc.asking})
			for i, p := range tc.pieces {
				c.Advance(at(p.at))
				var got Decision
				switch p.kind {
				case "push":
					got = c.DecidePush(&p.row, at(p.at), p.conn, p.late)
				case "event":
					got.Send = c.AcceptChange(&p.row, 0)
				case "look":
					got = c.compareSnapshot(&p.row, at(p.at), false)
				case "survey":
					got = c.compareSnapshot(&p.row, at(p.at), true)
				case "resync":
					c.BeginResync(Plan{Begin: true, from: Lister})
				}
				again := got.Instead
				got.Instead = nil
				if got != p.want || (again != nil) != p.again {
					t.Fatalf("piece %d: %+v, again %v; want %+v, %v", i, got, again, p.want, p.again)
				}
			}
		})
	}
}

// Kea before 3.0 writes a release like a deletion. Its push may come before the line, and even before the line of the grant.
func TestAPushedReleaseMarksItsLine(t *testing.T) {
	deleted := func(cltt int64) record.Row {
		r := leaseRow('a', cltt)
		r.Valid, r.Expire = 0, cltt
		return r
	}
	for name, tc := range map[string]struct {
		lines []record.Row
		want  uint8 // the state of the last line
	}{
		"the deletion":                {[]record.Row{deleted(someCLTT)}, record.StateReleased},
		"the grant, and the deletion": {[]record.Row{leaseRow('a', someCLTT), deleted(someCLTT)}, record.StateReleased},
		"an older lease is deleted":   {[]record.Row{deleted(someCLTT - 1)}, record.StateDefault},
		"a newer lease is deleted":    {[]record.Row{deleted(someCLTT + 1)}, record.StateDefault},
		"a second deletion":           {[]record.Row{deleted(someCLTT), leaseRow('a', someCLTT), deleted(someCLTT)}, record.StateDefault},
	} {
		c, pushed := New(input.Roles{Journal: true, Lister: true}), releasedRow('a', someCLTT)
		c.journalLive = true
		c.Advance(time.Unix(someCLTT+100, 0))
		c.DecidePush(&pushed, c.now, 1, false)
		for i := range tc.lines {
			c.AcceptChange(&tc.lines[i], 0)
		}
		if got := tc.lines[len(tc.lines)-1].State; got != tc.want {
			t.Errorf("%s: state %d, want %d", name, got, tc.want)
		}
	}
}

func TestAnswerOfKeaCountsUnlessSomethingCameMeanwhile(t *testing.T) {
	began := time.Unix(someCLTT, 0)
	for name, tc := range map[string]struct {
		asked time.Duration
		found bool
		want  bool
		live  bool
	}{
		"asked before the push":   {-1, true, false, true},
		"asked after it":          {1, true, true, true},
		"asked after it, no such": {1, false, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := New(input.Roles{Lister: true})
			c.Advance(began)
			r := leaseRow('a', someCLTT)
			c.DecidePush(&r, began, 1, false)
			var said *record.Row
			if tc.found {
				older := leaseRow('b', someCLTT-9)
				said = &older
			}
			got := c.AcceptState(r.Prefix.Addr(), said, began.Add(tc.asked))
			if got != tc.want || c.known[r.Prefix.Addr()].leased != tc.live {
				t.Errorf("%+v, live %v", got, c.known[r.Prefix.Addr()].leased)
			}
		})
	}
}

func TestRecentIsBounded(t *testing.T) {
	c := New(input.Roles{Lister: true})
	began := time.Unix(someCLTT, 0)
	a := netip.MustParseAddr("2001:db8::")
	for i := range MaxRecent + 100 {
		c.Advance(began.Add(time.Duration(i)))
		r := leaseRow('a', someCLTT)
		r.Prefix = netip.PrefixFrom(a, 128)
		c.DecidePush(&r, began.Add(time.Duration(i)), 1, false)
		a = a.Next()
	}
	if n := len(c.known); n > MaxRecent+1 {
		t.Errorf("%d addresses are remembered", n)
	}
	old := leaseRow('b', someCLTT-1)
	old.Prefix = netip.MustParsePrefix("2001:db8::/128")
	if got := c.compareSnapshot(&old, began, false); !got.Send || !got.stale {
		t.Errorf("a look that is older than what was forgotten: %+v", got)
	}
	c.Advance(began.Add(2 * recentFor))
	if len(c.known)+len(c.order) != 0 {
		t.Errorf("%d addresses are remembered after a while", len(c.known))
	}
}

// TestOlderLeaseOverANewerOneIsSent: Kea has stored a late update of its partner, just after it has written and pushed a lease.
func TestOlderLeaseOverANewerOneIsSent(t *testing.T) {
	now, newer, older := time.Now(), leaseRow('a', someCLTT), leaseRow('a', someCLTT-5)
	for kind, sent := range map[string]func(*Merge) bool{
		"line": func(c *Merge) bool { return c.AcceptChange(&older, 0) },
		"page": func(c *Merge) bool { return c.compareSnapshot(&older, now.Add(time.Second), false).Send },
		"key":  func(c *Merge) bool { return c.AcceptFound(&older, now.Add(time.Second)) },
	} {
		c := New(input.Roles{Journal: true, Lister: true})
		c.lateUpdates = true
		c.Advance(now)
		c.AcceptChange(&newer, 0)
		c.DecidePush(&newer, now, 1, false)
		if c.compareSnapshot(&older, now.Add(-time.Second), false).Send || !sent(c) {
			t.Errorf("%s: left out, or a page from before the push was sent", kind)
		}
	}
}
