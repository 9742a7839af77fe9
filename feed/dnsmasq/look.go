package dnsmasq

import (
	"context"
	"fmt"
	"io/fs"
	"net/netip"
	"strings"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/internal/problem"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// lookTimeout is how long a look waits while dnsmasq writes the lease file. After this time, the look uses the last complete read of the file.
const lookTimeout = 300 * time.Millisecond

// Look reads the lease file if it may have changed, and returns when its leases were sent: see feed.Looker. A file that may be half written
// proves nothing.
func (s *Source) Look(ctx context.Context, _ *ingestv1.Look) feed.Proof { return s.looks.Ask(ctx) }

// takeLooks collects the pending requests for a look. The next read of the lease file answers them.
func (f *follower) takeLooks() {
	if len(f.looks) == 0 {
		f.looksSince = time.Now()
	}
	f.looks = append(f.looks, f.source.looks.Begin()...)
}

// answerLooks answers the pending look requests. While dnsmasq writes the file, the requests keep waiting, for at most lookTimeout. began is the start
// time of the latest read. unwritten is the reason, if any, why dnsmasq cannot be writing the file.
func (f *follower) answerLooks(began time.Time, unwritten error) {
	s := f.source
	if unwritten == nil {
		unwritten = f.checkEvents(began)
	}
	s.setProblem(unwrittenFile, unwritten)
	hasBrokenOff := s.standstill.accepted != nil && s.problems.Has(leaseFile) // as when the disk is full
	if s.lossWatch.CheckLost(&s.kernel, unwritten != nil || hasBrokenOff, s.config.IPv4) {
		s.known.loss.Note(loss.Lost, "dnsmasq has stopped while it did not write its lease file")
		f.resyncDue = true
	}
	switch {
	case len(f.looks) == 0:
	case s.problems.Has(leaseFile) || s.problems.Has(unwrittenFile):
		f.looks.End(feed.Proof{Unwritten: s.lossWatch.IsUnwritten()})
	case f.completeAt.Before(began) && began.Sub(f.looksSince) < lookTimeout:
	case !f.canResync() || f.resyncDue:
		f.looks.End(feed.Proof{})
	default:
		p := feed.Proof{Began: f.completeAt, LeftOut: f.leftOut.Prefixes(began)}
		for a, g := range s.known.pending {
			if s.known.lacks(&g) && began.Sub(g.received) < missingLeaseTimeout {
				p.LeftOut = append(p.LeftOut, netip.PrefixFrom(a, a.BitLen()))
			}
		}
		f.looks.End(p)
	}
}

// standstill has the signs that dnsmasq does not write its lease file. They outlive a Run.
type standstill struct {
	accepted  *content  // what the file had when it was last accepted; nil: it is not known to be dnsmasq's
	unwritten error     // the error from checkEvents; it is kept until dnsmasq writes the lease file again
	cutAt     time.Time // the modification time of a file that checkSpace has found cut
}

func (s *standstill) noteAccepted(c *content) {
	if s.accepted != nil && !s.accepted.same(c) {
		s.unwritten = nil
	}
	s.accepted = c
}

// lacks reports whether the lease file is behind the event g: the file does not have the event's lease, or has an earlier expiry for it.
func (k *leaseTable) lacks(g *pendingEvent) bool {
	h, held := k.leases[g.event.lease.address]
	return !held || h.expiresBefore(&g.event.lease)
}

// eventTimeout is how long the lease file may lack a lease that dnsmasq's script has reported. dnsmasq writes the file before it runs the
// script. But the event may be late, and the lease may have ended meanwhile.
const eventTimeout = 2 * time.Second

// checkEvents detects that dnsmasq does not write the lease file. It returns an error if the file still lacks a lease eventTimeout after dnsmasq's script
// reported the lease, and the file has not changed since that report.
func (f *follower) checkEvents(now time.Time) error {
	k, still := f.source.known, &f.source.standstill
	if f.accepted == nil || f.candidate != nil || still.unwritten != nil {
		return still.unwritten
	}
	for a, g := range k.pending {
		if now.Sub(g.received) > eventTimeout && k.lacks(&g) && f.acceptedReadAt.Before(g.received) {
			still.unwritten = fmt.Errorf("dnsmasq's script reports a lease of %v, but dnsmasq has not written it into %s: "+
				"check dhcp-leasefile and leasefile-ro in dnsmasq's configuration, and whether the disk is full", a, f.source.config.Leases)
			return still.unwritten
		}
	}
	return nil
}

// retryTimeout is a little longer than dnsmasq waits after a failed write. So an older file was written whole.
const retryTimeout = 70 * time.Second

// checkSpace returns an error if a full disk may have cut the lease file. dnsmasq goes on serving then. Such a file is empty or ends with a block, which
// may also be the end of a line.
func (f *follower) checkSpace(info fs.FileInfo) error {
	path, written := f.source.config.Leases, info.ModTime()
	still := &f.source.standstill
	mayBeCut := info.Size()%filewatch.Block == 0 && time.Since(written) <= retryTimeout
	if !mayBeCut || (!written.Equal(still.cutAt) && !f.source.kernel.DiskIsFull(path)) {
		return nil
	}
	still.cutAt = written
	return fmt.Errorf("the disk of %s is or was full, so dnsmasq may give leases that the file lacks: free space, and do not restart dnsmasq", path)
}

// leaveOut records which leases cannot be sent, because their lines in the new lease file are unusable. It replaces the contents of f.leftOut.
func (f *follower) leaveOut(problems []LineError) {
	f.leftOut.Clear()
	var why error
	for _, e := range problems {
		fields := strings.Fields(e.text)
		if len(fields) == 0 || fields[0] == "duid" {
			continue
		}
		var a netip.Addr
		for i := 1; i < len(fields)-1 && i <= 2 && !a.IsValid(); i++ { // a last field may be cut short
			if i == 2 || isIPv4(fields[i]) { // a hardware address of eight octets looks like an IPv6 address
				a, _ = netip.ParseAddr(fields[i])
			}
		}
		if a.IsValid() && a.Is4() != f.source.config.IPv4 {
			continue
		}
		var until time.Time
		if expires, err := parseExpiry(fields[0]); err == nil && expires > 0 {
			until = time.Unix(expires, 0)
		}
		f.leftOut.Add(netip.PrefixFrom(a, a.BitLen()), until)
		if why == nil {
			why = fmt.Errorf("%s: %w", f.source.config.Leases, e.Err)
		}
	}
	f.source.setProblem(unsentLeases, problem.Unsent(f.leftOut.Prefixes(time.Now()), why))
}
