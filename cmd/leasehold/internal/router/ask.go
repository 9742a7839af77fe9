package router

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

const (
	nextServerDelay = 300 * time.Millisecond // how long to wait for a silent server before the next one is asked too
	dataTimeout     = 30 * time.Second       // how long a server may stall within its answer; then the round is repeated
	recheckInterval = 5 * time.Second        // how often a server that has failed is asked again, while another one stalls
	maxEndRetention = 24 * time.Hour         // the longest time for which a cluster remembers ended leases
)

// round is the result of one bulk query for each link.
type round struct {
	links     []netip.Prefix
	answered  int
	unknown   []netip.Prefix // the links for which the server answered NotConfigured
	err       error          // the error of the first link that failed
	aborted   bool           // no server answered, so the remaining links were not queried
	partial   bool           // a link has had only partial answers
	unwatched bool           // the answer for a link may be missing leases, because no agent watches their DHCP server
	lacksEnds bool           // a query for the ends of missing leases has failed
	open      []netip.Prefix // the links without a complete answer
	inGrace   int            // how many leases stay although they have run out
	base      *uint32        // the base time of the first answer; nil if the answers had none
	took      time.Duration
}

// runRound queries every link once, and then removes the leases that have ended. The routes of a link are installed as soon as its answer
// is complete.
func (s *service) runRound(ctx context.Context, dialTimeout time.Duration) (r round) {
	began := time.Now()
	var last *round
	s.withTable(func(t *table.Table) { r.links, last = t.BeginRound(), s.lastRound })
	client := s.client
	client.DialTimeout, client.Keep = dialTimeout, &requestor.Connections{}
	defer client.Keep.Close()
	s.askLinks(ctx, client, &r)
	complete := r.err == nil && r.answered > 0
	if !r.aborted {
		r.lacksEnds = !s.askMissing(ctx, client, r.links, complete)
	}
	// askEnds is needed only once while no agent watches the DHCP server. If the last round has already got the ended leases, the router has followed all
	// changes since then.
	hasFollowed := last != nil && last.unwatched && !last.aborted && !last.lacksEnds
	if r.unwatched && !r.aborted && !hasFollowed {
		r.lacksEnds = !s.askEnds(ctx, client, r.open) || r.lacksEnds
	}
	if ctx.Err() == nil {
		s.withTable(func(t *table.Table) {
			t.EndRound(complete, began)
			unanswered := r.open
			// If no link was answered, treat all links as unanswered. A cluster that knows none of the links may be new, and may not have received any
			// leases from an agent yet.
			if r.answered == 0 {
				unanswered = r.links
			}
			r.inGrace = t.Expire(began.Add(-lifetimeRounding), unanswered...)
			if r.err == nil {
				clear(s.partialAt)
			}
		})
		notify(s.tableChanged)
	}
	slices.SortFunc(r.unknown, netip.Prefix.Compare)
	r.took = time.Since(began)
	s.withTable(func(*table.Table) { s.lastRound = new(r) })
	return r
}

// askNewLinks queries only the links that have appeared since the last round. The subscription keeps running.
func (s *service) askNewLinks(ctx context.Context, keep *requestor.Connections) (r round) {
	s.askingLinks <- struct{}{}
	defer func() { <-s.askingLinks }()
	s.withTable(func(t *table.Table) { r.links = t.TakeNewLinks() })
	client := s.client
	client.Keep = keep
	s.askLinks(ctx, client, &r)
	s.metrics.links.Add(float64(len(r.links)))
	s.metrics.unknown.Add(float64(len(r.unknown)))
	return r
}

// askLinks sends a bulk query for each link in r.links, and records the results in r.
func (s *service) askLinks(ctx context.Context, client requestor.Config, r *round) {
	base := watchBaseTime(&client)
	defer func() { r.base = base() }()
	for i, link := range r.links {
		s.withTable(func(t *table.Table) { t.Asking(link) })
		fallback := s.newFallback(ctx, client, r.links[i:])
		client.Report = fallback.noteAttempt
		apply := s.applyAnswer(link)
		err := s.askLink(ctx, client, link, nil, func(c *requestor.Client) {
			fallback.stop()
			apply(c)
		})
		fallback.finish(err)
		switch {
		case err == nil:
			r.answered++
			s.withTable(func(t *table.Table) { t.Answered(link) })
		case notConfigured(err):
			r.unknown = append(r.unknown, link.Masked())
		default:
			s.metrics.failures.Inc()
			r.open, r.partial = append(r.open, link), r.partial || errors.Is(err, requestor.ErrPartialAnswer)
			r.unwatched = r.unwatched || errors.Is(err, requestor.ErrUnwatched)
			if errors.Is(err, requestor.ErrTooLarge) {
				err = fmt.Errorf("%w (see max_answer_mib)", err)
			}
			if r.aborted = !affectsOneLink(err); r.err == nil {
				r.err = fmt.Errorf("ask for link %v: %w", link.Masked(), err)
			}
		}
		if r.aborted {
			r.open = append(r.open, r.links[i+1:]...)
			return
		}
	}
}

// askMissing queries again for known leases that were missing from the answers of a round, to find out whether they have ended. It returns false
// if a query for their ends has failed. The subscription does not bring these ends, and the servers soon forget them.
func (s *service) askMissing(ctx context.Context, client requestor.Config, links []netip.Prefix, complete bool) (hasEnds bool) {
	hasEnds = true
	var missing map[netip.Prefix]uint32
	s.withTable(func(t *table.Table) { missing = t.Missing(complete) })
	for link, since := range missing { // a server that keeps the ends of leases reports them for a span of time (RFC 7653 9.2)
		if since == 0 {
			since = oldestEnd()
		}
		since-- // see table.Lease.Transaction: it may be a second late
		err := s.askLink(ctx, client, link, &since, func(c *requestor.Client) { s.withTable(func(t *table.Table) { t.ApplyChange(c) }) })
		hasEnds = hasEnds && err == nil
		if err != nil && !affectsOneLink(err) {
			break
		}
	}
	// A customer who has moved during the round, to a link that was already answered, is in no answer. So query the links again before a
	// route is removed.
	for i := 0; len(missing) > 0 && i < len(links); i++ {
		if err := s.askLink(ctx, client, links[i], nil, s.applyAnswer(links[i])); err != nil && !affectsOneLink(err) {
			break
		}
	}
	return hasEnds
}

// askEnds queries the given links for leases that have ended, and ends these leases in the table. It is needed for links whose answers may be incomplete: a
// lease that is missing from such an answer may still be active. askEnds returns false if a query has failed.
func (s *service) askEnds(ctx context.Context, client requestor.Config, links []netip.Prefix) bool {
	since, news := oldestEnd(), changeSet{running: map[netip.Prefix]bool{}}
	for _, link := range links {
		if err := s.askLink(ctx, client, link, &since, func(c *requestor.Client) { news.holdEnds(c, link.Masked()) }); err != nil && !affectsOneLink(err) {
			return false
		}
	}
	news.applyEnds(s.applyNews)
	return true
}

// oldestEnd returns the earliest base time for which a cluster may still remember ended leases.
func oldestEnd() uint32 { return binding.Time(time.Now().Add(-maxEndRetention).UnixMilli()).BaseTime() }

// askLink sends a bulk query for the clients of one link. If since is not nil, it asks only for clients that have changed since that base time.
// It calls found for each client, but only if the answer is complete.
func (s *service) askLink(ctx context.Context, client requestor.Config, link netip.Prefix, since *uint32, found func(*requestor.Client)) error {
	err := s.askServers(ctx, client, linkQuery(link, since), found)
	if errors.Is(err, errServerIsBack) {
		return s.askServers(ctx, client, linkQuery(link, since), found)
	}
	return err
}

// errServerIsBack ends a query that waits for a server, when another one would answer by now.
var errServerIsBack = errors.New("a server that has failed answers again")

// askServers is one attempt of askLink.
func (s *service) askServers(ctx context.Context, client requestor.Config, query requestor.Query, found func(*requestor.Client)) error {
	var rechecks sync.WaitGroup
	defer rechecks.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	failed, report := map[string]bool{}, client.Report
	client.Report = func(a requestor.Attempt) {
		if report != nil {
			report(a)
		}
		if notConfigured(a.Err) {
			cancel(a.Err) // do not wait for the other servers: they are in the same cluster, and one may be silent
			return
		}
		failed[a.Server] = true
		if !affectsOneLink(a.Err) && !errors.Is(a.Err, requestor.ErrSilent) { // a silent server still has the query
			rechecks.Go(func() { cancel(awaitAnswer(ctx, a.Server, client, query)) })
		}
	}
	err := requestor.QueryAny(ctx, s.servers, client, query, func(c *requestor.Client) error {
		found(c)
		return nil
	})
	for server := range failed { // move a failed first server to the end, so that thousands of links do not each wait for it
		if strings.HasPrefix(server, s.servers[0]) {
			s.servers = slices.Concat(s.servers[1:], s.servers[:1])
			break
		}
	}
	if why := context.Cause(ctx); err != nil && (notConfigured(why) || errors.Is(why, errServerIsBack)) {
		return why
	}
	return err
}

// awaitAnswer repeats a query at one server. It returns errServerIsBack after a complete answer, or the error of ctx.
func awaitAnswer(ctx context.Context, server string, config requestor.Config, query requestor.Query) error {
	config.Report = nil
	for pause(ctx, recheckInterval); ctx.Err() == nil; pause(ctx, recheckInterval) {
		if askServer(ctx, server, config, query, func(*requestor.Client) error { return nil }) == nil {
			return errServerIsBack
		}
	}
	return ctx.Err()
}

// askServer sends a query to the server of a requestor.Attempt.
func askServer(ctx context.Context, server string, config requestor.Config, query requestor.Query, each func(*requestor.Client) error) error {
	name, address, _ := strings.Cut(server, wording.NameAt)
	if at, err := netip.ParseAddrPort(address); err == nil { // a name may stand for several nodes, and TLS needs the name
		config.Lookup = func(context.Context, string) ([]netip.Addr, error) { return []netip.Addr{at.Addr()}, nil }
	}
	return requestor.QueryAny(ctx, []string{name}, config, query, each)
}

func linkQuery(link netip.Prefix, since *uint32) requestor.Query {
	return requestor.Query{Type: dhcpv6.QueryByLinkAddress, LinkAddress: link.Addr(), RelayData: true, BaseTime: true, StartTime: since}
}

// applyAnswer returns the function that stores each client of a link's answer in the table. If no agent watches the DHCP server, the router's leases may be
// newer than the cluster's, for example after the cluster was restored from a backup. The function then treats the answer as partial, and only fills gaps
// in the table.
func (s *service) applyAnswer(link netip.Prefix) func(*requestor.Client) {
	var fillGaps func(*requestor.Client)
	s.withTable(func(t *table.Table) { fillGaps = t.PartialAnswer(link, time.Now()) })
	return func(c *requestor.Client) {
		if !c.Unwatched {
			s.applyClient(c, link.Masked())
			return
		}
		s.withTable(func(*table.Table) { fillGaps(c) })
		notify(s.tableChanged)
	}
}

// applyClient passes a client's leases to the table. asked is the queried link, or zero if the client comes from a subscription.
func (s *service) applyClient(c *requestor.Client, asked netip.Prefix) {
	if c.Flaw != nil {
		s.metrics.flaws.Inc()
		s.out.logUnreadableClient(c)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.table.Apply(c, asked, time.Now()) {
		notify(s.unlocatedLease)
	}
	notify(s.tableChanged) // the kernel works on the first routes of a large answer while the others are read
}

// anyStatus reports whether any server has answered with a status for which matches returns true.
func anyStatus(err error, matches func(*requestor.StatusError) bool) bool {
	if all, ok := errors.AsType[*requestor.AttemptsError](err); ok {
		return slices.ContainsFunc(all.Attempts, func(a requestor.Attempt) bool { return anyStatus(a.Err, matches) })
	}
	status, ok := errors.AsType[*requestor.StatusError](err)
	return ok && matches(status)
}

// notConfigured reports whether a server does not know the link (RFC 5007 4.4.1).
func notConfigured(err error) bool {
	return anyStatus(err, func(s *requestor.StatusError) bool { return s.Status == dhcpv6.StatusNotConfigured && !s.Partial })
}

// affectsOneLink reports whether a query's error may be specific to the queried link. If so, queries for other links may still succeed.
func affectsOneLink(err error) bool {
	linkStatus := anyStatus(err, func(s *requestor.StatusError) bool {
		return s.Partial && !errors.Is(s, requestor.ErrPartialAnswer) || s.Status != dhcpv6.StatusQueryTerminated
	})
	badAnswer := errors.Is(err, requestor.ErrProtocol) || errors.Is(err, requestor.ErrTooLarge)
	cutShort := errors.Is(err, requestor.ErrIncomplete) && !errors.Is(err, requestor.ErrTurnedAway)
	return linkStatus || badAnswer || cutShort || errors.Is(err, requestor.ErrUnwatched)
}

// neverConnected reports whether a query has failed without any connection to a server. Then a retry costs the servers nothing.
func neverConnected(err error) bool {
	all, ok := errors.AsType[*requestor.AttemptsError](err)
	return ok && !slices.ContainsFunc(all.Attempts, func(a requestor.Attempt) bool {
		op, ok := errors.AsType[*net.OpError](a.Err)
		_, unnamed := errors.AsType[*net.DNSError](a.Err)
		return !unnamed && !errors.Is(a.Err, requestor.ErrSilent) && (!ok || op.Op != "dial")
	})
}

// reportRound updates the metrics after a round, and logs what has changed since the previous round.
func (s *service) reportRound(r round) {
	s.metrics.links.Set(float64(len(r.links)))
	if !r.aborted {
		s.metrics.unknown.Set(float64(len(r.unknown)))
		if len(r.unknown) > 0 && !slices.Equal(r.unknown, s.unknown) {
			s.log.Info("the server does not know some links, which is right for an uplink; their routes stay",
				"links", len(r.unknown), "first", r.unknown[:min(len(r.unknown), 5)])
		}
		s.unknown = r.unknown
	}
	if s.metrics.inGrace.Set(float64(r.inGrace)); r.inGrace > 0 && !s.inGrace {
		s.log.Warn("leases have run out while no server gives a complete answer; their routes stay", "leases", r.inGrace)
	}
	s.inGrace = r.inGrace > 0
	trouble := ""
	switch {
	case r.partial:
		trouble = "only nodes that are cut off answer; their partial answers add routes, and remove none"
	case r.aborted:
		trouble = "no server answers; routes stay"
	case r.unwatched:
		trouble = "no agent watches a DHCP server; the cluster's partial answers add routes, and remove none"
	case r.err != nil:
		trouble = "a link has no complete answer; its routes stay"
	case len(r.links) == 0:
		trouble = "no interface has a global IPv6 address yet, so there is no link to ask for"
	default:
		s.metrics.lastAnswer.SetToCurrentTime()
	}
	switch {
	case trouble == s.trouble:
	case trouble == "":
		s.log.Info("the servers have answered", "links", r.answered, "took", r.took.Round(time.Millisecond))
	case r.err != nil:
		s.log.Warn(trouble, "error", r.err)
	default:
		s.log.Warn(trouble)
	}
	s.trouble = trouble
}
