package router

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// A round and a subscription never run together. The subscription begins at a base time from before the round, so what it reports is at
// least as new as the round's answers, and the two need not be merged.

const (
	// While a router starts, its network comes within moments. TCP would repeat a lost connection request only after a second.
	eagerFor         = time.Minute
	eagerDialTimeout = 700 * time.Millisecond
	eagerPause       = 100 * time.Millisecond

	firstBackoff = 250 * time.Millisecond
	longestAway  = 10 * time.Second // between rounds while no server answers: LQ_MAX_RT (RFC 5007 4.1.4)
	recheck      = time.Hour        // between rounds while subscribed: a server cannot report that a link was defined anew

	rounding   = time.Second     // lifetimes come in whole seconds
	endDelay   = 3 * time.Second // that a server may take to report an end to its subscribers
	checkEvery = 500 * time.Millisecond
)

// errSubscribed ends a subscription that has served only to get a base time.
var errSubscribed = errors.New("subscribed")

// follower decides when to make a round, and subscribes in between.
type follower struct {
	*service
	since      *uint32       // base time up to which the table has all changes; nil: not known
	backoff    time.Duration // the last pause after a failure
	subscribed atomic.Bool   // and caught up
	worked     atomic.Bool   // the subscription that runs, or has just ended, has caught up
	searching  bool          // the next round is for a lease that may be this router's
	searched   time.Time     // when the last such round began
	logged     bool          // that there is no subscription
}

// follow keeps the table current until ctx ends.
func (s *service) follow(ctx context.Context) {
	f := &follower{service: s}
	s.trouble = "nobody has been asked"
	firstRound := sync.OnceFunc(func() { close(s.asked) })
	for start := time.Now(); ; {
		eager, dialTimeout := time.Since(start) < eagerFor, requestor.DefaultDialTimeout
		if eager {
			dialTimeout = eagerDialTimeout
		}
		if f.searching {
			f.searching, f.searched = false, time.Now()
		}
		r := s.ask(ctx, dialTimeout)
		if ctx.Err() != nil {
			return
		}
		s.report(r)
		firstRound()
		if r.base != nil {
			f.since = r.base
		}
		switch {
		case r.aborted && eager && unconnected(r.err):
			pause(ctx, eagerPause)
		case r.aborted && unconnected(r.err):
			pause(ctx, time.Second)
		case r.aborted && eager:
			pause(ctx, f.slower(time.Second))
		case r.aborted:
			pause(ctx, f.slower(longestAway))
		case r.err != nil || r.answered == 0 && len(r.links) > 0: // the servers may learn of the links at any moment
			f.wait(ctx, r, f.slower(s.cfg.PollInterval))
		default:
			f.wait(ctx, r, 0)
		}
	}
}

// slower returns the next pause after a failure: twice the last, up to most, and a little different at each router (RFC 8415 15).
func (f *follower) slower(most time.Duration) time.Duration {
	f.backoff = min(max(2*f.backoff, firstBackoff), most)
	return f.backoff - rand.N(f.backoff/10+1)
}

// wait subscribes, if the servers allow it, and returns when another round is needed: after retry at the latest, unless that is 0.
func (f *follower) wait(ctx context.Context, last round, retry time.Duration) {
	began, servers, ended := time.Now(), f.servers, make(chan error, 1)
	retryIn := func(d time.Duration) { retry = min(cmp.Or(retry, math.MaxInt64), time.Since(began)+max(d, 1)) }
	var only netip.Addr // RFC 7653 has no subscription to several links
	f.with(func(t *table.Table) {
		if len(last.links) == 1 && len(last.unknown) == 0 && !t.HasDoubts() { // a route in doubt may belong to any link
			only = last.links[0].Addr()
		}
	})
	if f.cfg.Active && len(last.links) > 0 {
		subscription, cancel := context.WithCancel(ctx)
		var watching sync.WaitGroup
		watching.Go(func() { ended <- f.subscribe(subscription, servers, only) })
		defer watching.Wait()
		defer cancel()
	}
	check, keep := time.NewTicker(checkEvery), &requestor.Connections{}
	defer check.Stop()
	defer func() { keep.Close() }()
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.newLinks:
			var are bool
			switch f.with(func(t *table.Table) { are = t.HasNewLinks() }); {
			case are && (only.IsValid() || len(last.links) == 0): // the subscription lacks them
				return
			case are && f.askNew(ctx, keep).err != nil:
				retryIn(f.slower(longestAway))
			}
		case <-f.nowhere: // all routers get such a lease, so they must not ask for each
			retryIn(f.cfg.PollInterval - time.Since(f.searched))
			f.searching = true
		case err := <-ended:
			if errors.Is(err, errSubscribed) {
				return
			}
			if f.worked.Swap(false) {
				f.backoff = 0
			}
			if errors.Is(err, requestor.ErrDataMissing) { // with a pause, or a server without any history would be asked without end
				retryIn(f.slower(f.cfg.PollInterval))
			}
		case <-check.C:
			keep.Close()
			keep = &requestor.Connections{}
		}
		waited := time.Since(began)
		if retry == 0 && waited > longestAway {
			f.backoff = 0
		}
		if retry > 0 && waited >= retry || f.due(waited, last.took) {
			return
		}
	}
}

// due reports whether it is time for a round, when the last one ended so long ago.
func (f *follower) due(waited, took time.Duration) (due bool) {
	interval, delay := f.cfg.PollInterval, rounding
	if f.subscribed.Load() {
		delay = endDelay
		f.with(func(t *table.Table) {
			if t.Counts().Kept == 0 { // no change reports that a lease which the servers lack has ended
				interval = max(interval, recheck)
			}
		})
	}
	// A lease that seems to have ended may have been renewed, so only a round removes it. Such rounds take little of the servers' time.
	if waited > max(time.Second, 50*took) || waited > f.cfg.PollInterval {
		f.with(func(t *table.Table) { due = t.HasEnded(time.Now().Add(-delay)) })
	}
	return due || waited >= interval
}

// subscribe follows the changes until ctx ends, data is missing, or all servers refuse. only is the zero Addr for all links.
func (f *follower) subscribe(ctx context.Context, servers []string, only netip.Addr) error {
	defer f.setSubscribed(false)
	q := requestor.ActiveQuery{Query: requestor.Query{RelayData: true, StartTime: f.since}, NoTable: true}
	if only.IsValid() {
		q.Type, q.LinkAddress = dhcpv6.QueryByLinkAddress, only
	}
	client := f.client
	client.FirstAnswer, client.MaxBackoff = longestAway, time.Minute
	client.Report = func(a requestor.Attempt) {
		if !f.logged {
			f.logged = true
			f.log.Info("no subscription at this server; without any, the servers are asked again every poll_interval",
				"server", a.Server, "error", a.Err, "poll_interval", f.cfg.PollInterval)
		}
	}
	err := requestor.Watch(ctx, servers, client, q, func(e *requestor.Event) error {
		if e.Client != nil {
			f.asking.Lock()
			f.apply(e.Client, netip.Prefix{})
			f.asking.Unlock()
		}
		switch {
		case e.Kind == requestor.EventSubscribed && q.StartTime == nil:
			f.since = new(e.BaseTime)
			return errSubscribed
		case e.Kind == requestor.EventCatchUpComplete:
			f.log.Info("following the changes of leases", "server", e.Server)
			f.logged = false
			f.worked.Store(true)
			f.setSubscribed(true)
		case e.Kind == requestor.EventTerminated:
			f.setSubscribed(false)
		}
		if e.HasResume {
			f.since = new(e.Resume)
		}
		return nil
	})
	if errors.Is(err, requestor.ErrDataMissing) {
		f.log.Info("the server no longer has all changes; asking for all links again")
		f.since = nil
	}
	return err
}

func (f *follower) setSubscribed(is bool) {
	f.subscribed.Store(is)
	if is {
		f.metrics.subscribed.Set(1)
	} else {
		f.metrics.subscribed.Set(0)
	}
}
