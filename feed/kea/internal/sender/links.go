package sender

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// announceAfter is the interval at which announceSubnets checks whether the inputs are failing. The checks stop once links have been sent.
const announceAfter = 200 * time.Millisecond

// sendConfiguredLinks sends the links of Kea's configuration file. It does nothing if an input makes resyncs, because resyncs include the links.
func (r *Run) sendConfiguredLinks(ctx context.Context) error {
	if r.Roles.CanResync() {
		return nil
	}
	links, _, err := r.links.Read(ctx)
	if err != nil {
		return fmt.Errorf("read links: %w", err)
	}
	r.convert.newSubnet, r.linksSent, r.progress.setup = false, true, r.links.Setup()
	r.Kea.NoteSetup(r.progress.setup)
	r.Service.Leases.Begin(links, false, false, r.Kea.Now())
	r.links.Report(&r.configured)
	r.pushesOff.Store(r.links.NoUpdates)
	if err := r.convert.sendLinks(ctx, links); err != nil {
		return err
	}
	return r.sink.Flush(ctx)
}

// announceSubnets sends the family and the subnets of a DHCPv4 server whose leases cannot be read, in a resync that does not end. Otherwise the
// cluster would answer that the addresses of these subnets are unknown.
func (r *Run) announceSubnets(ctx context.Context) error {
	if r.linksSent || r.Kea.Family.Get() == scan.IPv6 {
		return nil
	}
	if len(r.Problems().MissingLeases()) == 0 {
		r.announceTimer.Reset(announceAfter)
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, time.Second) // pushes wait meanwhile
	defer cancel()
	links, all := r.Kea.ReadIPv4Links(limited)
	if len(links) == 0 {
		r.announceTimer.Reset(keastate.IdlePoll)
		if !r.Kea.IPv4() || r.familySent {
			return nil
		}
	}
	r.linksSent, r.familySent = len(links) > 0, true
	st := feed.Statement{Family: ingestv1.Family_FAMILY_IPV4, Links: all, Memory: cmp.Or(r.Merge.Memory(), loss.SpareMemory())}
	if err := r.sink.BeginResync(ctx, st); err != nil {
		return err
	}
	if err := r.convert.sendLinks(ctx, links); err != nil {
		return err
	}
	return r.sink.Flush(ctx)
}
