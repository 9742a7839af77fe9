package kea

import (
	"context"
	"os"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// The times of a look. The leader waits about 400 ms for it.
const (
	lookTime   = 300 * time.Millisecond // the longest look
	statusTime = 100 * time.Millisecond // the longest wait for Kea's status
	// statusLasts is how long Kea's status counts as fresh. Kea logs each command, and its partner needs seconds to decide to serve alone.
	statusLasts = 500 * time.Millisecond
	looksLast   = 10 * time.Second // a cluster that has sent no Look for this long is taken for one that sends none
)

var _ feed.Looker = (*Server)(nil)

// Look proves what the Server's inputs can prove: see feed.Looker. It reads the lease file to its end. If there is no file, or the file proves
// nothing, Look returns the begin of Kea's last list, looks up the keys of the request, and brings the next list forward where that is cheap.
// Pushes alone prove nothing for DHCPv4.
func (s *Server) Look(ctx context.Context, request *ingestv1.Look) feed.Proof {
	began := time.Now()
	s.lastLook.Store(&began)
	s.mu.Lock()
	p := s.running
	s.mu.Unlock()
	if p == nil {
		return feed.Proof{}
	}
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	l := &oneLook{pump: p, request: request, began: began, queried: request.GetAll() || countKeys(request.GetKeys()) > 0}
	proof := l.run(ctx)
	l.describePartner(&proof)
	proof.LeftOut, _ = s.unread.list(s.config.now())
	return proof
}

// getsLooks reports whether the cluster asks for looks. Nodes of released versions do not.
func (s *Server) getsLooks() bool {
	last := s.lastLook.Load()
	return last != nil && time.Since(*last) < looksLast
}

// oneLook is one call of Server.Look. It runs beside the pump, so it uses only those fields of the pump that do not change.
type oneLook struct {
	pump    *pump
	request *ingestv1.Look
	began   time.Time
	queried bool // a DHCPv4 query waits. Other looks come every second, and send Kea no command

	status   *control.Health // Kea's newest; nil: none
	fresh    bool            // whether status is new enough for this look
	progress progress        // as of the last flush

	listedApart bool // the proof is that of a list from before Kea got the leases of its HA partner
}

// run returns the fields Began and Checked of the proof.
func (l *oneLook) run(ctx context.Context) feed.Proof {
	p := l.pump
	l.readStatus(ctx)
	read := len(p.ways) > 0 && p.ways[0].file && l.readFile(ctx)
	switch {
	case !l.flush(ctx, nil):
		return feed.Proof{}
	case len(p.ways) == 0 && !p.IPv4():
		return feed.Proof{Began: l.progress.pushed}
	case p.config.Control == nil && read:
		return feed.Proof{Began: l.began}
	case p.config.Control == nil:
		return feed.Proof{}
	case l.status != nil && l.status.Loads() != l.progress.list.loads:
		p.pollSoon() // Kea may have other subnets or another lease file. The readers find the reload too, and make a resync
		return feed.Proof{}
	case read && l.progress.list.began.After(l.progress.fileBegan): // the list completes a resync of the file
		return feed.Proof{Began: l.began}
	}
	return l.askKea(ctx)
}

// readStatus gets Kea's status: for a query a fresh one, and else that of the readers' last poll.
func (l *oneLook) readStatus(ctx context.Context) {
	kea, b := l.pump.config.Control, &l.pump.budget
	if kea == nil {
		return
	}
	if l.queried && time.Since(b.statusAsked) > statusLasts {
		ctx, cancel := context.WithTimeout(ctx, statusTime)
		defer cancel()
		b.statusAsked = time.Now()
		_, err := kea.Health(ctx) // the readers report a Kea that does not answer
		b.statusCame = err == nil
	}
	l.status = kea.Last.Load()
	l.fresh = l.status != nil && (l.queried && b.statusCame || !l.queried && time.Since(l.status.Asked) < control.IdlePoll+control.FastPoll)
}

// readFile reports whether the pump has got every line that Kea had written when the look began.
func (l *oneLook) readFile(ctx context.Context) bool {
	way := l.pump.ways[0]
	w := way.way.(*fileReader)
	if l.queried && (l.status == nil || !l.status.Process) && !w.linksCurrent() {
		if now := stampOf(w.links.File); now != l.pump.budget.config {
			l.pump.budget.config = now
			way.want()
		}
		return false
	}
	follower, ok := w.follower.(*leasefile.Follower)
	return ok && follower.Look(ctx) && !w.found.Has(fileLeft) && (w.evidence == nil || !w.evidence.unproven(w.guessed.Load()))
}

// flush makes the pump send the leases that were found, and all that the readers have passed to it. It returns false if that did not happen.
func (l *oneLook) flush(ctx context.Context, found []record.Chunk) bool {
	q := flushRequest{found: found, done: make(chan progress, 1)}
	select {
	case l.pump.flushes <- q:
	case <-l.pump.ended:
		return false
	case <-ctx.Done():
		return false
	}
	select {
	case l.progress = <-q.done:
		return true
	case <-l.pump.ended:
	case <-ctx.Done():
	}
	return false
}

// describePartner adds to a proof whether Kea has the leases of the other servers of its source, and how it gets them.
func (l *oneLook) describePartner(p *feed.Proof) {
	switch setup := l.progress.setup; {
	case setup.Database != 0 && (!l.paired() || setup.NoUpdates): // the servers of a pair with lease updates have a database each
		p.Partner, p.Database = ingestv1.Partner_PARTNER_SHARED, setup.Database
	case !l.paired():
		p.Partner = ingestv1.Partner_PARTNER_NONE
	case l.sharedByHA() && !l.listedApart:
		p.Partner, p.ByUpdates, p.Contact = ingestv1.Partner_PARTNER_SHARED, true, l.status.Contact
	default:
		p.Partner = ingestv1.Partner_PARTNER_APART
	}
}

func (l *oneLook) paired() bool {
	return l.progress.setup.Partner || l.status != nil && l.status.Paired()
}

// sharedByHA reports whether Kea believes that its HA partner sends it each lease. The partner may have stopped that already.
func (l *oneLook) sharedByHA() bool {
	h, setup := l.status, l.progress.setup
	return l.fresh && h.Process && h.Paired() && h.Informed() && setup.Known && !setup.NoUpdates && l.pump.answersStatus()
}

// answersStatus reports whether Kea has named its HA state in answer to the newest request.
func (s *Server) answersStatus() bool {
	state := s.config.Control.PairState.Load()
	return state != nil && *state != ""
}

// fileStamp changes when a file is written.
type fileStamp struct{ modified, size int64 }

// stampOf returns the zero stamp for a file that does not exist.
func stampOf(path string) fileStamp {
	info, err := os.Stat(path)
	if err != nil {
		return fileStamp{}
	}
	return fileStamp{info.ModTime().UnixNano(), info.Size()}
}

// linksCurrent reports whether Kea's configuration file is as it was when the links were read, or they were not read yet.
func (w *fileReader) linksCurrent() bool {
	before := w.stamp.Load()
	return w.links.File == "" || before == nil || *before == stampOf(w.links.File)
}
