package renewals

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// The file has numbers for each place, and nothing of single clients. So after a restart a group knows how many usual clients it had, but not
// which. Until it has learned that again, it compares numbers.

// Save writes what the tracker has learned, so that a finding outlasts a restart.
func (t *Tracker) Save(w io.Writer) error {
	t.mu.Lock()
	states := make([]state, 0, len(t.groups))
	for _, g := range t.groups {
		if g.Interval > 0 || g.Usual > 0 {
			states = append(states, g.state)
		}
	}
	t.mu.Unlock()
	buffered := bufio.NewWriter(w)
	encoder := json.NewEncoder(buffered)
	for i := range states {
		if err := encoder.Encode(&states[i]); err != nil {
			return err
		}
	}
	return buffered.Flush()
}

// Load reads what Save has written, before the first count. After an error the tracker has the groups that came before it.
func (t *Tracker) Load(r io.Reader) error {
	for decoder, n := json.NewDecoder(r), 1; len(t.groups) < maxGroups; n++ {
		var line struct {
			state
			oldCounts
		}
		if err := decoder.Decode(&line); err == io.EOF {
			break
		} else if err != nil {
			return fmt.Errorf("read line %d: %w", n, err)
		}
		g := &Group{state: line.state}
		if g.Valid == 0 {
			g.Interval = 0
		}
		if line.Watched && g.Interval > 0 {
			line.convert(g)
		}
		g.resume()
		t.add(g)
	}
	return nil
}

// resume prepares a group that was read from the file. Two kinds of missing clients look timely unless their past is known, so that is assumed.
func (g *Group) resume() {
	if g.remembered = g.Usual; g.Stalled && isMany(g.Prefixless, g.Missing) {
		g.assumed.flags = delegated
	} else if g.Stalled && isMany(g.Retrying, g.Missing) {
		g.assumed = clientState{flags: regular, interval: toSeconds(g.Interval), pause: toSeconds(g.Interval)}
	}
}

// oldCounts is what release 0.5.0 wrote in the place of a tally.
type oldCounts struct {
	Watched     bool         `json:"watched"`
	Most        float64      `json:"usual"` // with those that leave at night
	Came        float64      `json:"came"`  // transactions
	Left        float64      `json:"left"`  // clients that have left in the same time
	Since       binding.Time `json:"since"`
	Missed      uint64       `json:"missed"`
	Fresh       uint64       `json:"fresh"`
	Late        uint64       `json:"late"`
	FirstMissed binding.Time `json:"first_missed"`
	FirstEnd    binding.Time `json:"offline"`
}

func (o *oldCounts) convert(g *Group) {
	most := uint64(max(o.Most+0.5, 0))
	leavingDaily := o.Left / max(o.Came, 1) * float64(min(day, g.Checked-g.Began)) / float64(g.Interval)
	g.tally = tally{Clients: most, Usual: uint64(float64(most) * max(1-2*leavingDaily, 0)), Timely: most, Newest: o.Since} // twice, because it is a rough guess
	if g.Stalled = o.Missed > 2*o.Fresh && isMany(o.Late, most); g.Stalled {
		g.Usual, g.Missing, g.Timely = most, o.Late, most-min(o.Late, most)
		g.Due, g.FirstDue, g.FirstOffline, g.NextOffline = o.FirstMissed, o.FirstMissed, o.FirstEnd, o.FirstEnd
	}
}

// addRemembered counts as many clients as missing as the group has fewer timely ones than it had usual ones before the restart. It does that,
// and reports true, only if they are more than those that are known to be usual and missing. before is the tally of the last count.
func (g *Group) addRemembered(missing []*clientState, known uint64, before *tally, now binding.Time) bool {
	g.resumed, g.assumed = cmp.Or(g.resumed, g.horizon), clientState{}
	learned := !g.Stalled && g.horizon-g.resumed > 2*g.forgetAfter(true)
	if learned || g.Stalled && g.horizon-before.FirstOffline > g.forgetAfter(true) {
		g.remembered = 0
	}
	g.Usual, g.Clients = max(g.Usual, g.remembered), max(g.Clients, g.remembered)
	if g.remembered > 0 && g.Stalled && isMany(before.Retrying, before.Missing) && g.horizon-g.resumed < g.lateAfter(&clientState{valid: g.Valid}) {
		g.tally = *before // a client that has given up is not late yet
		return true
	}
	if g.remembered <= g.Timely+known {
		return false
	}
	n := g.remembered - g.Timely
	g.sortByDue(missing)
	g.countMissing(missing[max(len(missing)-int(n), 0):], now)
	if nameless := n - g.Missing; nameless > 0 {
		g.addMissing(&tally{Missing: nameless, Certain: nameless, Offline: nameless,
			Deleted: min(nameless, before.Deleted), Retrying: min(nameless, before.Retrying)})
		g.Due = cmp.Or(g.Due, before.Due, g.horizon)
		g.FirstDue, g.FirstOffline = cmp.Or(before.FirstDue, g.Due), earlier(before.FirstOffline, now)
		if g.Newest >= g.Due {
			g.Renewed = cmp.Or(g.Renewed, g.Timely)
		}
	}
	return true
}

// forgetMovedMeanwhile forgets the clients that have vanished while the node was down, if all places together have gained as many.
func forgetMovedMeanwhile(groups map[Place]*Group) {
	var gained uint64
	for _, g := range groups {
		gained += g.timely - min(g.timely, g.Timely)
	}
	for _, g := range groups {
		if g.resumed != 0 || !g.isSeen() {
			continue
		}
		explained := g.timely + g.Missing
		for _, c := range g.missing {
			if c.isMissing() {
				explained++
			}
		}
		g.remembered -= min(gained, g.remembered-min(g.remembered, explained))
	}
}

// forgetReturned forgets the remembered clients of a stalled group when about as many have come at a new place on its link, as behind a relay
// that was replaced. findMoves cannot see that, because nothing says who they were.
func forgetReturned(groups map[Place]*Group) {
	stalled := map[netip.Prefix][]*Group{}
	for p, g := range groups {
		if g.Stalled && g.remembered > 0 {
			stalled[p.Link] = append(stalled[p.Link], g)
		}
	}
	returned := map[*Group]uint64{}
	for p, heir := range groups {
		for _, g := range stalled[p.Link] {
			if heir.Began > g.FirstDue {
				if returned[g] += heir.Timely; !isMany(g.Missing-min(g.Missing, returned[g]), g.Clients) {
					g.remembered = 0
				}
			}
		}
	}
}
