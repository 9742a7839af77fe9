package sender

import (
	"cmp"
	"context"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

const (
	lookTimeout = 300 * time.Millisecond // the leader waits about 400 ms for a look

	// A query can make the next list start early. Kea answers no client while it executes a command, so these constants limit such early lists.
	listShare = 10                     // in the long run, early lists take at most 1/listShare of Kea's time
	listPause = 100 * time.Millisecond // the shortest time between the starts of two lists, because each list is a resync for the cluster
)

// Look implements feed.Looker. It runs beside the current run.
func (s *Sender) Look(ctx context.Context, request *ingestv1.Look) feed.Proof {
	began := time.Now()
	r := s.current.Load()
	if r == nil {
		return feed.Proof{}
	}
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	l := &look{run: r, request: request, began: began, queried: request.GetAll() || input.CountKeys(request.GetKeys()) > 0}
	l.status, l.fresh = s.Kea.StatusForLook(ctx, l.queried)
	proof := l.prove(ctx)
	l.describePartner(&proof)
	// An unwritten lease file is reported only for a Kea without a partner. A Kea with a partner loses no leases in a restart, because it fetches the
	// partner's leases at each start.
	hasNoPartner := proof.Partner == ingestv1.Partner_PARTNER_NONE
	proof.Unwritten = hasNoPartner && r.Roles.Journal && r.journal.IsUnwritten()
	proof.LeftOut, _ = s.Kea.Unread.List(s.Kea.Now())
	proof.LeftOut = append(l.progress.cached, proof.LeftOut...)
	return proof
}

// look is one call of Sender.Look. It uses only those fields of the run that do not change.
type look struct {
	run     *Run
	request *ingestv1.Look
	began   time.Time
	queried bool // a DHCPv4 query waits for this look. Other looks come every second, and send no command to Kea

	status      *control.Health // Kea's newest status; nil if there is none
	fresh       bool            // whether status is new enough for this look
	progress    progress        // a copy of the run's progress, taken at the last flush
	listedApart bool            // the proof rests on a list that was read before Kea got the leases of its HA partner
}

// prove returns a proof in which only Began and Checked are set. The proof is empty if the inputs can prove nothing.
func (l *look) prove(ctx context.Context) feed.Proof {
	r := l.run
	caughtUp := r.Roles.Journal && r.journal.CatchUp(ctx, l.queried)
	switch {
	case !l.flush(ctx, nil):
		return feed.Proof{}
	case !r.Roles.CanResync() && !r.Kea.IPv4():
		return feed.Proof{Began: l.progress.pushedUntil}
	case !r.Roles.Lister && caughtUp:
		return feed.Proof{Began: l.began}
	case !r.Roles.Lister:
		return feed.Proof{}
	case l.status != nil && l.status.Loads() != l.progress.list.loads:
		r.Kea.PollSoon.Raise() // Kea may have other subnets or another lease file. The inputs find the reload too, and make a resync
		return feed.Proof{}
	case caughtUp && l.progress.list.began.After(l.progress.journalBegan): // the list completes a resync of the Journal
		return feed.Proof{Began: l.began}
	}
	return l.proveByList(ctx)
}

// proveByList returns a proof whose Began is the start of the last complete list. If a query waits, it also asks Kea for the query's keys.
func (l *look) proveByList(ctx context.Context) (proof feed.Proof) {
	if keys := l.request.GetKeys(); l.queried && l.run.Kea.IPv4() && l.fresh {
		checked, found := l.run.Asker.CheckKeys(ctx, keys)
		if len(found) == 0 || l.flush(ctx, found) {
			proof.Checked = checked
		}
		if l.request.GetAll() || input.CountKeys(checked) < input.CountKeys(keys) {
			l.hurryList(ctx)
			if l.progress.list.began.Before(l.began) {
				l.run.lastLate.Store(new(l.began))
			}
		}
	}
	proof.Began = l.progress.list.began
	if l.listedApart = l.isInContact() && !l.progress.list.informed; l.listedApart {
		l.run.Kea.PollSoon.Raise() // the inputs find that Kea has caught up, and make a list
	}
	return proof
}

// hurryList starts the next list early, unless the last list was too recent. It waits for the new list if that list can end before the look's deadline.
func (l *look) hurryList(ctx context.Context) {
	r, took := l.run, l.progress.list.took
	deadline, _ := ctx.Deadline()
	allowed := record.Later(r.hurried, l.progress.listBegan).Add(max(listPause, listShare*took))
	inTime := record.Later(allowed, time.Now()).Add(took).Before(deadline)
	if l.progress.list.began.IsZero() || !inTime && time.Now().Before(allowed) || retry.PauseFor(ctx, time.Until(allowed)) != nil {
		return
	}
	if r.hurried = time.Now(); r.Lister.OnRequest {
		r.Lister.Requests.Raise()
	} else {
		r.lister.Hurry()
	}
	for inTime && l.progress.list.began.Before(l.began) {
		select {
		case <-l.progress.listEnded:
			inTime = l.flush(ctx, nil)
		case <-ctx.Done():
			return
		}
	}
}

// describePartner adds to a proof whether Kea has the leases of the other servers of its source, and how it gets them.
func (l *look) describePartner(p *feed.Proof) {
	setup := l.progress.setup
	switch paired := setup.Partner || l.status != nil && l.status.Paired(); {
	case setup.Database != 0 && (!paired || setup.NoUpdates): // the servers of a pair with lease updates have a database each
		p.Partner, p.Database = ingestv1.Partner_PARTNER_SHARED, setup.Database
		if l.run.Roles.Journal && l.run.journal.IsElsewhere() { // the other agents of that database must not speak for this Kea
			p.Database = ^setup.Database
		}
	case !paired:
		p.Partner = ingestv1.Partner_PARTNER_NONE
	case l.isInContact() && !l.listedApart && setup.Known:
		p.Partner, p.ByUpdates, p.Contact = ingestv1.Partner_PARTNER_SHARED, true, l.status.Contact
	default:
		p.Partner, p.InContact = ingestv1.Partner_PARTNER_APART, l.isInContact() && !l.listedApart
		if l.status != nil {
			p.Contact = l.status.ContactLost
		}
	}
}

// isInContact reports whether Kea believes that its pair works, and lease updates are not known to be off. The partner may have stopped already.
func (l *look) isInContact() bool {
	pairWorks := l.fresh && l.status.Process && l.status.Paired() && l.status.Informed()
	return pairWorks && !l.progress.setup.NoUpdates && l.run.Kea.PairState() != ""
}

// flushRequest asks the run to send the leases that a look has found, and to flush.
type flushRequest struct {
	found []input.Snapshot
	done  chan progress // capacity 1
}

// flush makes the run send the leases in found, and all messages that the run has received. It returns false if the run or ctx ends first.
func (l *look) flush(ctx context.Context, found []input.Snapshot) bool {
	q := flushRequest{found: found, done: make(chan progress, 1)}
	for requests := l.run.flushes; ; requests = nil {
		select {
		case requests <- q:
		case l.progress = <-q.done:
			return true
		case <-l.run.ended:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// flushForLook answers a flushRequest, in the goroutine of the run.
func (r *Run) flushForLook(ctx context.Context, q flushRequest) error {
	r.Merge.Advance(r.Kea.Now())
	for _, found := range q.found {
		for i := range found.Rows {
			if row := &found.Rows[i]; row.Leased() && r.Merge.AcceptFound(row, found.Asked) {
				r.noteSent(row)
				if err := r.convert.send(ctx, row, found.Asked); err != nil {
					return err
				}
			}
		}
	}
	if err := r.flush(ctx); err != nil {
		return err
	}
	r.progress.pushedUntil, r.progress.cached = r.Pusher.CompleteUntil(), r.listCached()
	q.done <- r.progress
	return nil
}

// progress records what a run has sent so far. After a flush, a copy is returned to the look that requested the flush.
type progress struct {
	setup        input.Setup
	journalBegan time.Time      // when the newest resync of the Journal began
	listBegan    time.Time      // when the newest list of Kea's leases began; that list may still be in progress
	listBegin    *input.Begin   // the Begin message of the newest list
	list         completeList   // the newest list of which all pages were sent
	listEnded    chan struct{}  // is closed, and replaced by a new channel, each time a list ends
	pushedUntil  time.Time      // Kea has pushed every lease that it granted up to this time (input.Pusher.CompleteUntil)
	cached       []netip.Prefix // the result of listCached: the leases that Kea's cache may have renewed without writing them
}

type completeList struct {
	began    time.Time // when the list began; zero if no list is complete yet
	took     time.Duration
	loads    uint64 // the count of Kea's starts and reloads when the list began (input.Begin.Loads)
	informed bool   // Kea was getting the leases of its HA partner, if it has one, when the list began
}

func (p *progress) noteBegin(from merge.Role, b *input.Begin) {
	if b.Setup.Known {
		p.setup = b.Setup
	}
	p.setup.Database = cmp.Or(b.Database, p.setup.Database)
	if from == merge.Journal {
		p.journalBegan = time.Now()
	} else {
		p.listBegan, p.listBegin = time.Now(), b
	}
}

func (p *progress) noteEnd(from merge.Role, end input.End) {
	if b := p.listBegin; from == merge.Lister && b != nil {
		p.list = completeList{began: end.CompleteUntil, took: time.Since(end.CompleteUntil), loads: b.Loads, informed: b.Informed}
		close(p.listEnded)
		p.listEnded = make(chan struct{})
	}
}
