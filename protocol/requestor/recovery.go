package requestor

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// maxEarly is how often a bulk answer may be too old before this is reported.
const maxEarly = 10

var (
	// errOutdated ends a recovery during which more data went missing.
	errOutdated = errors.New("more data is missing")
	// errEarly ends a bulk query whose answer may be older than the missing data.
	errEarly = errors.New("bulk answer is not newer than the missing data")
)

// recoverAll recovers, by bulk queries, changes that the server could not send; it tries again until this has succeeded or
// ctx ends.
func (s *subscription) recoverAll(ctx context.Context) {
	w := s.watcher
	pauses := w.pauses()
	for early := 0; ; {
		w.mu.Lock()
		r := &recovery{subscription: s, gap: w.gap, since: w.since}
		w.mu.Unlock()
		if ctx.Err() != nil { // the caller's handler may have ended the subscription when it heard that data is missing
			return
		}
		err := r.run(ctx)
		switch _, ours := errors.AsType[*sinkError](err); {
		case ours:
			s.sunk = err // kept here, because the subscription may have ended meanwhile for another reason
			s.cancel(err)
			return
		case err == nil || ctx.Err() != nil:
			return
		case errors.Is(err, errOutdated):
			continue
		}
		wait, _ := pauses.next()
		if early++; errors.Is(err, errEarly) && early < maxEarly { // the server's time will be later at the next try
			wait, pauses = w.config.MinBackoff, w.pauses()
		} else {
			s.report(fmt.Errorf("recover missing data: %w", err))
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
	}
}

// report reports a recovery of missing changes from a server that has failed and will be tried again.
func (s *subscription) report(err error) {
	w := s.watcher
	w.mu.Lock()
	defer w.mu.Unlock()
	w.config.Report(Attempt{Server: s.target.name, Err: err})
}

// recovery is one try to ask for everything that the subscription is about (RFC 7653 8.4.1). RFC 7653 suggests a bulk query from a start to
// an end time. But that cannot return the ends of bindings which the server's history has lost. So this one has no times, and afterwards
// removes the bindings that it did not find.
type recovery struct {
	subscription *subscription
	gap          uint32 // which
	since        uint32 // its base time
	conns        Connections
	base         uint32 // of the newest answer
	asking       int    // which of ActiveQuery.Recover, counted from 1; 0: none
	unread       unreadableClients
}

func (r *recovery) run(ctx context.Context) error {
	defer func() {
		// Its answers are complete, or it has failed: an error from Close does not matter.
		_ = r.conns.Close()
	}()
	w := r.subscription.watcher
	r.base = r.since
	// unwatched is set if an answer ends with ErrUnwatched. Such an answer can add bindings, but cannot show which bindings have ended.
	var unwatched error
	for i, q := range w.query.recovery() {
		r.asking = min(i+1, len(w.query.Recover))
		if err := r.ask(ctx, q, w.query.Strict); errors.Is(err, ErrUnwatched) {
			unwatched = err
		} else if err != nil {
			return err
		}
	}
	if unwatched != nil {
		return unwatched
	}
	r.asking = 0
	if w.query.everything() {
		if err := r.lookUp(ctx); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.gap != r.gap {
		return errOutdated
	}
	return r.close(ctx)
}

// close reports which bindings have ended, and that the recovery of missing changes is complete. The caller holds the
// watcher's mu.
func (r *recovery) close(ctx context.Context) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	s, w := r.subscription, r.subscription.watcher
	if err := r.tellEnded(w.table.closeGap(r.unread.has)); err != nil {
		return err
	}
	s.recovering, w.missing = false, false
	w.advance(w.from.seconds)
	return w.tell(&Event{
		Kind: EventCatchUpComplete, Server: s.target.name, HasBaseTime: true, BaseTime: w.from.seconds, Recovered: true,
		Partial: w.query.everything() && len(w.query.Recover) == 0,
	})
}

// ask sends one bulk query and processes its answer. If the server does not have the link or address, this also counts as an answer, unless
// Strict is set: there are no clients.
func (r *recovery) ask(ctx context.Context, q Query, strict bool) error {
	x, err := r.conns.query(ctx, r.subscription.target, r.subscription.watcher.config, func() {}, q, func(_ []byte, c *Client) error { return r.take(c) })
	if s, ok := errors.AsType[*StatusError](err); ok && s.Status == dhcpv6.StatusNotConfigured && !s.Partial && !strict {
		err = nil
	}
	if err != nil {
		return err
	}
	return r.check(x.base)
}

// check refuses answers that may be older than the missing data, for example because a virtual address has moved to another node.
func (r *recovery) check(base baseTime) error {
	if !base.known { // no server of RFC 7653
		return nil
	}
	if !base.after(r.since) {
		return errEarly
	}
	r.base = base.seconds
	return nil
}

// take reports what is new about one client of a server's answer.
func (r *recovery) take(c *Client) error {
	if err := r.check(baseTime{c.BaseTime, c.HasBaseTime}); err != nil {
		return err
	}
	if len(c.DUID) > maxDUID {
		return fmt.Errorf("%w: a client has a DUID of %d octets", ErrProtocol, len(c.DUID))
	}
	if c.Unreadable {
		r.unread.add(c.DUID)
	}
	s, w := r.subscription, r.subscription.watcher
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.gap != r.gap {
		return errOutdated
	}
	if w.query.Found != nil && !c.Unreadable {
		if err := w.query.Found(r.asking, c); err != nil {
			return &sinkError{err}
		}
	}
	lost, changed, err := w.table.merge(c)
	if err != nil {
		return &sinkError{err}
	}
	if err := r.tellEnded(lost); err != nil || !changed && c.Flaw == nil {
		return err
	}
	return w.tell(&Event{
		Kind: EventChange, Server: s.target.name, Client: c, HasBaseTime: c.HasBaseTime, BaseTime: c.BaseTime, Recovered: true,
		FoundBy: r.asking,
	})
}

// endsAtOnce is how many ended bindings one event reports at most.
const endsAtOnce = 1000

// tellEnded reports to the subscriber's handler that bindings have ended; those of one client are together. The caller holds
// the watcher's mu.
func (r *recovery) tellEnded(all []ended) error {
	s := r.subscription
	for len(all) > 0 {
		n := slices.IndexFunc(all, func(e ended) bool { return e.word.duid != all[0].word.duid })
		if n < 0 {
			n = len(all)
		}
		n = min(n, endsAtOnce)
		e := &Event{
			Kind: EventChange, Server: s.target.name, Client: endedClient(all[:n], r.base), HasBaseTime: true, BaseTime: r.base, Recovered: true,
		}
		if err := s.watcher.tell(e); err != nil {
			return err
		}
		all = all[n:]
	}
	return nil
}

// lookUp asks for each known binding that no answer has mentioned yet: first for all clients on its link, unless this was done already,
// then for the binding itself. A subscription to everything reports the end of a binding only after looking it up.
func (r *recovery) lookUp(ctx context.Context) error {
	w := r.subscription.watcher
	asked := map[netip.Prefix]bool{}
	for p, duid := range w.table.unheardSinceGap() {
		if near := netip.PrefixFrom(netip.AddrFrom16(p.address), 64).Masked(); !p.delegated && !asked[near] && !w.table.heardSinceGap(p) {
			asked[near] = true
			if err := r.askKnown(ctx, Query{Type: dhcpv6.QueryByLinkAddress, LinkAddress: netip.AddrFrom16(p.address)}); err != nil {
				return err
			}
		}
		if w.table.heardSinceGap(p) {
			continue
		}
		if err := r.askKnown(ctx, Query{Type: dhcpv6.QueryByAddress, Address: netip.AddrFrom16(p.address)}); err != nil {
			return err
		}
		if !p.delegated || w.table.heardSinceGap(p) {
			continue
		}
		// The answer may have an address or another prefix that begins with the same address.
		if err := r.askKnown(ctx, Query{Type: dhcpv6.QueryByClientID, ClientID: []byte(duid)}); err != nil {
			return err
		}
	}
	return nil
}

// askKnown asks for a known binding, with the options that the subscription requests.
func (r *recovery) askKnown(ctx context.Context, q Query) error {
	w := r.subscription.watcher
	q.BaseTime, q.RelayData, q.Options = true, w.query.RelayData, w.query.Options
	return r.ask(ctx, q, false)
}

// maxUnread is how many clients that could not be read are remembered one by one.
const maxUnread = 1000

// unreadableClients are the clients of bulk answers that could not be read (Client.Unreadable): their bindings are not reported as ended.
type unreadableClients struct {
	anybody bool // one of them has no DUID that could be read, or there are too many
	clients map[string]bool
}

func (u *unreadableClients) add(duid []byte) {
	if len(duid) == 0 || len(u.clients) == maxUnread {
		u.anybody = true
		return
	}
	if u.clients == nil {
		u.clients = map[string]bool{}
	}
	u.clients[string(duid)] = true
}

func (u *unreadableClients) has(duid string) bool { return u.anybody || u.clients[duid] }
