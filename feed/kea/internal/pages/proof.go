package pages

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// proof decides for one resync whether Kea has removed the leases that its list lacks, or has lost them.
//
// Kea can lose leases and report nothing: a reload that fails half-way leaves it with another lease file, and an SQL database fails over.
// But Kea counts the leases of each subnet in its own memory. It counts down when it removes a lease, and counts again only when a reload
// succeeds. So a missing lease has ended if the statistic of its subnet has gone down for it, and no longer includes it.
type proof struct {
	*PageReader
	ledger  *Ledger
	sql     bool
	load    func() uint64                     // returns a number that identifies when Kea loaded its leases, or 0
	subnets []uint32                          // the ids of the subnets in Kea's configuration
	total   func(context.Context, int) string // compares the list with Kea's total number of leases (see NewTotalCheck); may be nil

	began   time.Time // when the list for the cluster began; a second list, which only checks, does not change it
	granted int64     // how many leases Kea had given just before the last list
	counted uint64    // what load returned when the statistics were read
	read    map[poolID]control.Statistic
	waiting map[[16]byte]bool // removed leases that a later resync has to prove
}

func (w *PageReader) newProof(ctx context.Context, begin *input.Begin, load func() uint64) *proof {
	p := &proof{PageReader: w, ledger: w.Config.Ledger, sql: begin.SQL, load: load}
	for i := range begin.Links {
		for _, name := range begin.Links[i].Names {
			if id, err := strconv.ParseUint(name, 10, 32); err == nil {
				p.subnets = append(p.subnets, uint32(id))
			}
		}
	}
	if p.sql && !w.monitor.Paired() && len(p.subnets) <= control.StatisticsMost {
		p.total = w.NewTotalCheck(ctx)
	}
	return p
}

// list calls ReadPages, and records the leases in the ledger. If send is nil, nothing is sent, and the list only checks the previous list.
func (p *proof) list(ctx context.Context, send func(context.Context, input.Snapshot) error) (pageTally, error) {
	if send != nil {
		p.began = time.Now()
	}
	p.granted, _ = p.control.Granted(ctx) // if statistics cannot be read, check finds that out
	p.ledger.beginList(send != nil)
	t, err := p.ReadPages(ctx, func(ctx context.Context, c input.Snapshot) error {
		if p.ledger.addListed(c.Rows); send == nil {
			return nil
		}
		return send(ctx, c)
	})
	if err == nil {
		p.ledger.endList(p.keaTime(time.Now()), t.bad)
	}
	return t, err
}

// keaTime converts a time to Kea's clock, in seconds since 1970.
func (w *PageReader) keaTime(t time.Time) int64 {
	skew, _ := w.control.Skew() // not measured over a unix socket: then the clock is ours
	return t.Add(w.control.Config.Host.Offset() + skew).Unix()
}

// check looks for lost leases in the list that was just read. lacks says why Kea may have lost leases, and is empty if Kea has lost none. ended has the
// leases that Kea has certainly removed, but that the resync alone would not end. Errors come from ReadPages.
func (p *proof) check(ctx context.Context, t pageTally) (lacks string, ended []record.Row, err error) {
	if p.total != nil {
		if lacks = p.total(ctx, t.Listed); lacks != "" {
			return lacks, nil, nil
		}
	}
	if lacks = p.findLoss(ctx, nil); lacks == "" && len(p.findRemoved(p.read)) == 0 {
		return "", nil, nil
	}
	// A list is no snapshot: leases that came or went behind the cursor look like a loss, or hide one. A loss is still there in a second
	// list, and the statistics from before and after that list show what has changed meanwhile.
	before := p.read
	if t, err = p.list(ctx, nil); err != nil {
		return "", nil, err
	}
	p.Cost += t.busy
	if lacks = p.findLoss(ctx, before); lacks != "" {
		return lacks, nil, nil
	}
	return "", p.findRemoved(before), nil
}

// findLoss reads the statistics that it needs, and returns why Kea may have lost leases, or "" if Kea has lost none. before has the statistics that were
// read before the list; it may be nil or incomplete.
func (p *proof) findLoss(ctx context.Context, before map[poolID]control.Statistic) (lacks string) {
	var missing, listed int64
	for _, x := range p.ledger.pools {
		missing, listed = missing+int64(len(x.missing)), listed+x.listed
	}
	// The count of a server with an HA partner is not exact. Its partner's leases come behind the cursor without being counted as
	// granted, and Kea 3.0 does not count down when the partner reports a release.
	paired, shrunk := p.monitor.Paired(), missing > listed
	switch err := p.readStatistics(ctx, listed); {
	case (errors.Is(err, control.ErrForbidden) || errors.Is(err, control.ErrUnsupported)) && len(p.monitor.Last.Pairs) > 0 && !shrunk:
		return "" // this is the listener of the HA hook, which a failed reload closes
	case err != nil:
		return fmt.Sprintf("the number of Kea's leases is unknown: %v", err)
	case len(p.read) == 0:
		return ""
	}
	p.counted = p.load()
	restarted := p.ledger.counted != 0 && p.counted != p.ledger.counted // as by statistic-reset-all: only the samples since then show anything
	var granted, unexplained, certain int64                             // granted: these may have come behind the cursor
	if now, err := p.control.Granted(ctx); err == nil {
		granted = max(0, now-p.granted)
	}
	for id, s := range p.read {
		x := p.ledger.pool(id)
		up, down, whole := s.Since(x.sampled)
		if !whole {
			up = 0
		}
		proven := (whole || restarted && len(s) < control.Samples) && !p.sql // another server may remove leases from the same SQL database
		if n := int64(len(x.missing)); proven && n > down+x.spare {
			return fmt.Sprintf("subnet %d lacks %s, but Kea has removed %d", id.subnet, binding.FormatCount(n, "lease", "leases"), down+x.spare)
		}
		if paired && (proven || !shrunk) {
			continue
		}
		counted, overlooked := s.Value(), granted
		if first, ok := before[id]; ok {
			counted, overlooked = min(counted, first.Value()), maxOverlooked(first, s, granted)
		} else if before == nil {
			overlooked = 0 // a second list has to show it
		}
		certain += max(0, counted-x.excess-x.listed-overlooked)
		// An old copy of the leases has some that have ended since. They must not make up for the ones that it lacks.
		unexplained += max(0, counted-x.excess-x.listed+max(0, x.returned-up))
	}
	if n := max(certain, unexplained-granted) - int64(p.ledger.unreadable); n > 0 {
		return fmt.Sprintf("Kea counts %s that it does not list", binding.FormatCount(n, "lease", "leases"))
	}
	return ""
}

// maxOverlooked returns how many leases a list of one pool may lack without any loss, compared with the statistic before and after the list. Each such
// lease needs one removal on a page not yet read, and one grant on a page already read. granted is the number of grants in all pools.
func maxOverlooked(before, after control.Statistic, granted int64) int64 {
	if up, down, whole := after.Since(before.Time()); whole {
		return min(up, down)
	}
	return max(0, granted+min(0, before.Value()-after.Value()))
}

// findRemoved returns an end for each lease that Kea has removed from its SQL database, but that the resync would keep. The resync keeps a missing lease
// if it repeats no lease that is at least as new (see memoryForSQL). before has the statistics from before the list. An exact comparison needs a
// statistic that did not change during the list; the missing leases of other pools go into p.waiting.
//
// A failover does not change the statistic. So after a failover, the statistic matches the list only if as many old leases came back as were lost. The
// leases that came back are not newer than the lost leases, and Kea has not counted up for them.
func (p *proof) findRemoved(before map[poolID]control.Statistic) (ended []record.Row) {
	if !p.sql {
		return nil
	}
	p.waiting = map[[16]byte]bool{}
	for id, s := range p.read {
		x := p.ledger.pool(id)
		// Another server may use the same database: the statistic is of use only if this one has made the changes.
		up, down, whole := s.Since(x.sampled)
		if busy := !whole && len(s) >= control.Samples; !busy && (x.newlyMissing() > down+x.spare || x.arrived > up) {
			continue
		}
		exact := s.Value()-x.excess == x.listed && before[id].Time() == s.Time()
		for _, m := range x.missing {
			switch {
			case m.at >= x.oldestArrived, m.at <= p.ledger.repeated && !m.waiting:
			case exact:
				ended = append(ended, sentLease{at: m.at, bits: m.bits, kind: m.kind}.end(m.address))
			default:
				p.waiting[m.address] = true
			}
		}
	}
	return ended
}

// readStatistics reads the statistics of the pools that have missing leases. It reads those of all pools if the cluster may have leases that the ledger lacks.
func (p *proof) readStatistics(ctx context.Context, listed int64) (err error) {
	wanted := map[poolID]control.Statistic{}
	for id, x := range p.ledger.pools {
		if len(x.missing) > 0 || p.ledger.inherited {
			wanted[id] = nil
		}
	}
	if p.ledger.inherited {
		for _, subnet := range p.subnets {
			if wanted[poolID{subnet, false}] = nil; p.control.Family.Get() != scan.IPv4 {
				wanted[poolID{subnet, true}] = nil
			}
		}
	}
	p.read = nil
	const worth = 10 // asking for one statistic costs Kea about as much as this many subnets in statistic-get-all
	// Statistics that have seldom changed have few samples. Then all of them cost Kea no more than its configuration does.
	short := len(p.subnets) <= control.StatisticsMost || max(p.granted, listed) <= control.StatisticsMost*control.Samples
	all := len(wanted) > 0 && short && len(p.subnets) <= worth*len(wanted)
	if all {
		err = p.readAll(ctx, wanted)
	}
	if !all || errors.Is(err, control.ErrReplyTooLong) {
		err = p.readEach(ctx, wanted)
	}
	if err == nil {
		p.read = wanted
	}
	return err
}

func (p *proof) readAll(ctx context.Context, into map[poolID]control.Statistic) error {
	began := time.Now()
	all, err := p.control.Statistics(ctx, "")
	p.Cost += time.Since(began)
	for id := range into {
		into[id] = all[p.control.Spell(id.statistic())]
	}
	return err
}

// readEach asks for one statistic after the other, with pauses as between pages, so that Kea goes on serving its clients.
func (p *proof) readEach(ctx context.Context, into map[poolID]control.Statistic) error {
	const turn = 10 * time.Millisecond // about as long as a page takes
	pause, began := p.newPacer(), time.Now()
	for id := range into {
		name := p.control.Spell(id.statistic())
		one, err := p.control.Statistics(ctx, name)
		if err != nil {
			return err
		}
		into[id] = one[name]
		if took := time.Since(began); took > turn {
			p.Cost += took
			if err := retry.PauseFor(ctx, pause(ctx, took)); err != nil {
				return err
			}
			began = time.Now()
		}
	}
	return nil
}

// statistic returns Kea's name for the number of the pool's leases.
func (id poolID) statistic() string {
	if id.prefixes {
		return fmt.Sprintf("subnet[%d].assigned-pds", id.subnet)
	}
	return fmt.Sprintf("subnet[%d].assigned-nas", id.subnet)
}

// commit stores this list and its statistics, for the comparison with the next list. If lost is true, it also stores how many lost leases Kea still
// counts, so that they do not look like another loss.
func (p *proof) commit(lost bool) {
	for id, x := range p.ledger.pools {
		s, read := p.read[id]
		if !read {
			x.spare = 0 // what was removed behind the cursor of the last list would be missing in this one
			continue
		}
		_, down, whole := s.Since(x.sampled)
		x.spare = max(0, min(down, down+x.spare-x.newlyMissing()))
		if !whole && (x.sampled != "" || len(s) >= control.Samples) {
			x.spare = math.MaxInt32 // not known
		}
		x.sampled = s.Time()
		if lost {
			x.excess = max(0, s.Value()-x.listed)
		}
	}
	if len(p.read) > 0 {
		p.ledger.counted = p.counted
	}
	p.ledger.doubted = lost
	p.ledger.commit(p.keaTime(p.began), p.waiting)
}
