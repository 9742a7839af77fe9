package dev

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// demoFollower simulates a relay that subscribes to one link by active leasequery. The link is from the Kea lease file that the demo feeds.
type demoFollower struct {
	stop      context.CancelFunc
	running   sync.WaitGroup
	ended     chan error
	at        atomic.Pointer[string] // the server that has accepted the subscription
	changes   atomic.Int64
	eventSeen chan struct{} // is signalled after each event
	missing   atomic.Bool
}

// subscribe starts an active leasequery at the leader.
func (d *demo) subscribe() error {
	leader, others, err := d.findLeader()
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(d.ctx)
	f := &demoFollower{stop: stop, ended: make(chan error, 1), eventSeen: make(chan struct{}, 1)}
	q := requestor.ActiveQuery{Type: dhcpv6.QueryByLinkAddress, LinkAddress: netip.MustParseAddr("2001:db8:1003::1")}
	servers := append([]string{leader.LeasequeryTCP}, others...)
	f.running.Go(func() {
		f.ended <- requestor.Watch(ctx, servers, requestor.Config{ClientID: cli.NewDUID()}, q, f.handleEvent)
	})
	d.follower = f
	server, err := f.awaitSubscription(d.ctx, "")
	if err != nil {
		return err
	}
	d.logf("a relay subscribes to the changes of a link, at %s", server)
	return nil
}

func (f *demoFollower) handleEvent(e *requestor.Event) error {
	switch e.Kind {
	case requestor.EventSubscribed:
		server := e.Server
		f.at.Store(&server)
	case requestor.EventDataMissing:
		f.missing.Store(true)
	case requestor.EventChange:
		f.changes.Add(1)
	}
	select {
	case f.eventSeen <- struct{}{}:
	default:
	}
	return nil
}

// await checks the condition after each event of the subscription, and returns when it is true.
func (f *demoFollower) await(ctx context.Context, condition func() bool) error {
	for !condition() {
		select {
		case <-f.eventSeen:
		case err := <-f.ended:
			return fmt.Errorf("follow a link: %w", err)
		case <-ctx.Done():
			return fmt.Errorf("follow a link: %w", context.Cause(ctx))
		}
	}
	return nil
}

// awaitSubscription waits until a server has accepted the subscription, and returns that server's address. The argument gone is the address of a
// server to ignore.
func (f *demoFollower) awaitSubscription(ctx context.Context, gone string) (server string, err error) {
	err = f.await(ctx, func() bool {
		if at := f.at.Load(); at != nil {
			server = *at
		}
		return server != "" && server != gone
	})
	return server, err
}

// checkSubscriptionResumes checks that the subscription continues at another node. It feeds the demo's Kea lease file again, and waits until the
// relay has received the changes.
func (d *demo) checkSubscriptionResumes() error {
	f := d.follower
	server, err := f.awaitSubscription(d.ctx, d.killedServer)
	if err != nil {
		return err
	}
	before, begin := f.changes.Load(), time.Now()
	if err := d.feedKea(); err != nil {
		return err
	}
	clients, err := d.queryFingerprints(server, requestor.Query{Type: dhcpv6.QueryByLinkAddress, LinkAddress: netip.MustParseAddr("2001:db8:1003::1")})
	if err != nil {
		return err
	}
	if err := f.await(d.ctx, func() bool { return f.changes.Load()-before >= int64(len(clients)) }); err != nil {
		return err
	}
	if f.missing.Load() {
		return errors.New("the relay was told that data is missing")
	}
	d.logf("the relay's subscription continues at %s: all leases of Kea are renewed, and within %.2f s the relay is told of the %d clients on its link",
		server, time.Since(begin).Seconds(), len(clients))
	return nil
}

// close ends the demo's subscription, if there is one.
func (f *demoFollower) close() {
	if f != nil {
		f.stop()
		f.running.Wait()
	}
}
