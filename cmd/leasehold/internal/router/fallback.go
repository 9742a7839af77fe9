package router

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// fallbackDelay is how long the other servers may take after a partial answer. One that hangs fails only after dataTimeout.
const fallbackDelay = time.Second

// fallback runs beside the query for one link. If that gets partial answers and no complete one, it reads the partial answers of these servers,
// also for the links that the round has left. So no further link waits for the servers that are away.
type fallback struct {
	*service
	ctx    context.Context
	cancel context.CancelFunc
	config requestor.Config
	links  []netip.Prefix // the first is that of the query

	failed    chan struct{} // closed when the query has ended without an answer
	onlyFirst atomic.Bool   // the round goes on, and asks for the other links itself
	running   sync.WaitGroup
}

func (s *service) newFallback(ctx context.Context, client requestor.Config, links []netip.Prefix) *fallback {
	client.AcceptPartial, client.Report, client.BaseTime = true, nil, nil
	f := &fallback{service: s, config: client, links: links, failed: make(chan struct{})}
	f.ctx, f.cancel = context.WithCancel(ctx)
	return f
}

// noteAttempt takes a failed attempt of the query.
func (f *fallback) noteAttempt(a requestor.Attempt) {
	if !errors.Is(a.Err, requestor.ErrPartialAnswer) {
		return
	}
	f.running.Go(func() {
		select {
		case <-f.ctx.Done():
			return
		case <-f.failed:
		case <-time.After(fallbackDelay):
		}
		for _, link := range f.links {
			if !f.read(a.Server, link) || f.onlyFirst.Load() {
				return
			}
		}
	})
}

// read stores one server's partial answer for a link, and reports whether the server should be asked for more links.
func (f *fallback) read(server string, link netip.Prefix) bool {
	var last time.Time
	var apply func(*requestor.Client)
	asked := time.Now()
	f.withTable(func(t *table.Table) { last, apply = f.partialAt[link][server], t.PartialAnswer(link, asked) })
	if asked.Sub(last) < min(f.cfg.PollInterval, f.cfg.Grace/2) { // the node learns nothing new, and the grace time keeps the routes
		return true
	}
	err := askServer(f.ctx, server, f.config, linkQuery(link, nil), func(c *requestor.Client) error {
		f.withTable(func(*table.Table) { apply(c) })
		notify(f.tableChanged)
		return f.ctx.Err()
	})
	if !errors.Is(err, requestor.ErrPartialAnswer) {
		return affectsOneLink(err)
	}
	f.withTable(func(*table.Table) {
		if f.partialAt[link] == nil {
			f.partialAt[link] = map[string]time.Time{}
		}
		f.partialAt[link][server] = asked
	})
	return true
}

// finish takes the result of the query. After a failure it waits until the partial answers are read.
func (f *fallback) finish(err error) {
	if err != nil && !notConfigured(err) && !errors.Is(err, requestor.ErrUnwatched) {
		f.onlyFirst.Store(affectsOneLink(err))
		close(f.failed)
		f.running.Wait()
	}
	f.stop()
}

// stop returns when the fallback no longer changes the table.
func (f *fallback) stop() {
	f.cancel()
	f.running.Wait()
}
