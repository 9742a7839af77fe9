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

// A round (one bulk query for each link) and a subscription never run at the same time. The subscription starts from a base time before the
// round. So the subscription's data is at least as new as the round's answers, and no merging is needed.

const (
	// While a router boots, its network may come up at any moment, and TCP would repeat a lost SYN only after a second. So during
	// startupPeriod the command retries sooner.
	startupPeriod      = time.Minute
	startupDialTimeout = 700 * time.Millisecond
	startupPause       = 100 * time.Millisecond

	firstBackoff       = 250 * time.Millisecond
	maxRoundBackoff    = 10 * time.Second // the longest pause between rounds while no server answers: LQ_MAX_RT (RFC 5007 4.1.4)
	subscribedInterval = time.Hour        // the time between rounds while subscribed; a subscription does not report redefined links

	lifetimeRounding = time.Second     // the rounding error of lifetimes, which servers send in whole seconds
	endDelay         = 3 * time.Second // how long a server may take to tell its subscribers that a lease has ended
	checkEvery       = 500 * time.Millisecond
)

// errSubscribed is returned to end a subscription that was opened only to learn the server's base time.
var errSubscribed = errors.New("subscribed")

// follower decides when to run the next round of bulk queries. Between rounds, it subscribes to lease changes.
type follower struct {
	*service
	since        *uint32       // the base time up to which the table has all changes; nil if that time is unknown
	backoff      time.Duration // the last pause after a failure
	subscribed   atomic.Bool   // a subscription runs, and has caught up
	hasCaughtUp  atomic.Bool   // the current or just ended subscription has caught up at some time
	searching    bool          // the next round is needed to find out whether a reported lease belongs to this router
	lastSearch   time.Time     // when the last round with searching set began
	lastUnlisted time.Time     // when the links of unlisted interfaces were last asked for
	logged       bool          // a failure to subscribe was already logged
}

// follow keeps the table current until ctx ends.
func (s *service) follow(ctx context.Context) {
	f := &follower{service: s}
	s.trouble = "nobody has been asked"
	firstRound := sync.OnceFunc(func() { close(s.firstRoundDone) })
	for start, hasFailed := time.Now(), false; ; {
		starting, dialTimeout := time.Since(start) < startupPeriod, requestor.DefaultDialTimeout
		if starting {
			dialTimeout = startupDialTimeout
		}
		if f.searching {
			f.searching, f.lastSearch = false, time.Now()
		}
		r := s.runRound(ctx, dialTimeout)
		if ctx.Err() != nil {
			return
		}
		s.reportRound(r)
		firstRound()
		if r.base != nil {
			f.since = r.base
		}
		if hasFailed && r.err == nil { // the pauses of an outage must not delay the subscription after it
			f.backoff = 0
		}
		hasFailed = r.err != nil
		switch {
		case r.aborted && starting && neverConnected(r.err):
			pause(ctx, startupPause)
		case r.aborted && neverConnected(r.err):
			pause(ctx, time.Second)
		case r.aborted && starting:
			pause(ctx, f.nextBackoff(time.Second))
		case r.aborted:
			pause(ctx, f.nextBackoff(maxRoundBackoff))
		case r.unwatched: // keep the pause short, so that the warning about the missing agent ends soon after the agent is back
			f.waitForNextRound(ctx, r, f.nextBackoff(min(s.cfg.PollInterval, max(maxRoundBackoff, 50*r.took))))
		case r.err != nil, r.lacksEnds, r.answered == 0 && len(r.links) > 0: // the servers may learn of the links at any moment
			f.waitForNextRound(ctx, r, f.nextBackoff(s.cfg.PollInterval))
		default:
			f.waitForNextRound(ctx, r, 0)
		}
	}
}

// nextBackoff returns the next pause after a failure: twice the previous pause, up to most. A random part keeps routers from retrying
// together (RFC 8415 15).
func (f *follower) nextBackoff(most time.Duration) time.Duration {
	f.backoff = min(max(2*f.backoff, firstBackoff), most)
	return f.backoff - rand.N(f.backoff/10+1)
}

// waitForNextRound subscribes, if the servers allow it, and returns when another round is needed. If retry is not 0, it is the longest time to wait.
func (f *follower) waitForNextRound(ctx context.Context, last round, retry time.Duration) {
	began, servers, ended := time.Now(), f.servers, make(chan error, 1)
	retryIn := func(d time.Duration) { retry = min(cmp.Or(retry, math.MaxInt64), time.Since(began)+max(d, 1)) }
	var only netip.Addr // RFC 7653 has no subscription to several links
	f.withTable(func(t *table.Table) {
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
	news := f.newPoller(last)
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.newLinks:
			var hasNew bool
			switch f.withTable(func(t *table.Table) { hasNew = t.HasNewLinks() }); {
			case hasNew && (only.IsValid() || len(last.links) == 0): // the subscription lacks them
				return
			case hasNew && f.askNewLinks(ctx, keep).err != nil:
				retryIn(f.nextBackoff(maxRoundBackoff))
			}
		case <-f.unlocatedLease: // every router receives such a lease, so limit how often it causes a round
			retryIn(f.cfg.PollInterval - time.Since(f.lastSearch))
			f.searching = true
		case err := <-ended:
			if errors.Is(err, errSubscribed) {
				return
			}
			if f.hasCaughtUp.Swap(false) {
				f.backoff = 0
			}
			if errors.Is(err, requestor.ErrDataMissing) { // pause first, or a server without any history would be asked in a loop
				retryIn(f.nextBackoff(f.cfg.PollInterval))
			}
		case <-check.C:
			if time.Since(f.lastUnlisted) >= f.cfg.PollInterval && f.wantsUnlisted() {
				_ = f.askUnlisted(ctx, unlistedPerPoll) // the rounds report servers that do not answer
				f.lastUnlisted = time.Now()
			}
			news.askForNewClients(ctx, keep)
			if !f.subscribed.Load() {
				news.askForChanges(ctx, keep)
			}
			keep.Close()
			keep = &requestor.Connections{}
		}
		waited := time.Since(began)
		if retry == 0 && waited > maxRoundBackoff {
			f.backoff = 0
		}
		if retry > 0 && waited >= retry || f.isRoundDue(waited, last.took) {
			return
		}
	}
}

// isRoundDue reports whether it is time for a round. waited is the time since the last round ended, and took is that round's duration.
func (f *follower) isRoundDue(waited, took time.Duration) (due bool) {
	interval, delay := f.cfg.PollInterval, lifetimeRounding
	if f.subscribed.Load() {
		delay = endDelay
		f.withTable(func(t *table.Table) {
			if t.Counts().Kept == 0 { // a subscription never reports the end of a lease that the servers lack
				interval = max(interval, subscribedInterval)
			}
		})
	}
	// A lease that seems to have ended may have been renewed, so only a round removes it. Such rounds take little of the servers' time.
	if waited > max(time.Second, 50*took) || waited > f.cfg.PollInterval {
		f.withTable(func(t *table.Table) { due = t.HasEnded(time.Now().Add(-delay)) })
	}
	return due || waited >= interval
}

// subscribe receives lease changes by active leasequery. It returns when ctx ends, when the server no longer has all changes, or when all
// servers refuse. The argument only limits the subscription to the link with that address; the zero Addr selects all links.
func (f *follower) subscribe(ctx context.Context, servers []string, only netip.Addr) error {
	defer f.setSubscribed(false)
	q := requestor.ActiveQuery{RelayData: true, StartTime: f.since, NoTable: true}
	if only.IsValid() {
		q.Type, q.LinkAddress = dhcpv6.QueryByLinkAddress, only
	}
	client := f.client
	client.FirstAnswer = maxRoundBackoff
	client.MaxBackoff = maxRoundBackoff / 2 // after an outage, new customers have no route until the next attempt
	client.Report = func(a requestor.Attempt) {
		if !f.logged {
			f.logged = true
			f.log.Info("no subscription at this server; without any, the servers are asked for changes every few seconds, if they can tell them",
				"server", a.Server, "error", a.Err)
		}
	}
	err := requestor.Watch(ctx, servers, client, q, func(e *requestor.Event) error {
		if e.Client != nil {
			f.askingLinks <- struct{}{}
			f.applyClient(e.Client, netip.Prefix{})
			<-f.askingLinks
		}
		switch {
		case e.Kind == requestor.EventSubscribed && q.StartTime == nil:
			f.since = new(e.BaseTime)
			return errSubscribed
		case e.Kind == requestor.EventCatchUpComplete:
			f.log.Info("following the changes of leases", "server", e.Server)
			f.logged = false
			f.hasCaughtUp.Store(true)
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
