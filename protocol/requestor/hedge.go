package requestor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// hedgedQuery is one call of QueryAny or Race. It makes an attempt at the next server when all earlier attempts have failed, or have been silent
// for Config.Patience. Mostly one attempt runs at a time.
type hedgedQuery struct {
	config   Config
	exchange asker
	replayed func(message []byte) error // hands over one message of the complete answer
	servers  []*server
	start    time.Time
	ended    chan *attempt // each attempt, once
	chosen   atomic.Pointer[attempt]
	running  sync.WaitGroup
	stop     context.CancelFunc // ends every attempt

	all     []*attempt // that have not failed
	failed  []Attempt  // in the order in which they did
	partial spool      // with Config.AcceptPartial, the largest partial answer
}

func newHedgedQuery(given []string, config Config, ask asker, replayed func([]byte) error) (*hedgedQuery, error) {
	servers, err := newServers(given, config)
	if err != nil {
		return nil, err
	}
	return &hedgedQuery{
		config: config, exchange: ask, replayed: replayed, servers: servers, start: time.Now(), ended: make(chan *attempt), stop: func() {},
	}, nil
}

// claim makes a the attempt at a server whose clients are handed over, and reports whether it is. With Config.Stream only
// one attempt can be that.
func (r *hedgedQuery) claim(a *attempt) bool {
	return r.chosen.CompareAndSwap(nil, a) || r.chosen.Load() == a
}

// errAnswered says that the hedged query has ended: an answer is complete, and was handed over.
var errAnswered = errors.New("answer complete")

func (r *hedgedQuery) run(ctx context.Context) error {
	attempts, stop := context.WithCancel(ctx)
	r.stop = stop
	err := r.rounds(ctx, attempts)
	if errors.Is(err, errAnswered) {
		return nil
	}
	if sink, ok := errors.AsType[*sinkError](err); ok {
		return sink.err
	}
	return err
}

// rounds asks all servers, again and again with a pause before each further round. attempts is the context of the attempts.
func (r *hedgedQuery) rounds(ctx, attempts context.Context) error {
	pauses := backoff{irt: r.config.MinBackoff, mrt: r.config.MaxBackoff, mrc: r.config.Rounds}
	for {
		for _, s := range r.servers {
			if err := r.ask(ctx, attempts, s); err != nil {
				return err
			}
		}
		wait, again := pauses.next()
		if !again {
			break
		}
		if err := r.pause(ctx, wait); err != nil {
			return err
		}
		if err := r.settle(ctx); err != nil { // a silent one may have answered meanwhile
			return err
		}
		if !r.askable() {
			break
		}
	}
	for len(r.all) > 0 { // the silent ones
		if err := r.await(ctx, nil); err != nil {
			return err
		}
	}
	if r.partial.size > 0 {
		if err := r.partial.replay(r.replayed); err != nil {
			return err
		}
	}
	return &AttemptsError{Attempts: r.failed}
}

// ask asks a server at each of its addresses in turn, as long as no other server is answering.
func (r *hedgedQuery) ask(ctx, attempts context.Context, s *server) error {
	if !s.askable() {
		return nil
	}
	if err := s.lookUp(ctx, r.config); err != nil {
		if ctx.Err() != nil {
			return fmt.Errorf("query: %w", ctx.Err())
		}
		r.fail(Attempt{Server: s.given, Err: err})
	}
	for _, t := range s.targets {
		if !t.askable() {
			continue
		}
		r.begin(attempts, t)
		if err := r.settle(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r *hedgedQuery) begin(ctx context.Context, t *target) {
	a := &attempt{race: r, target: t, spool: spool{dir: r.config.SpoolDir, limit: r.config.SpoolMemory, most: r.config.MaxAnswer}}
	a.markAlive()
	t.running = true
	r.all = append(r.all, a)
	r.running.Go(func() { a.run(ctx) })
}

// settle waits until every running attempt has been silent for Config.Patience, or none runs. errAnswered means that one is complete.
func (r *hedgedQuery) settle(ctx context.Context) error {
	for {
		left := r.patience()
		if left <= 0 {
			return nil
		}
		timer := time.NewTimer(left)
		err := r.await(ctx, timer.C)
		timer.Stop()
		if err != nil {
			return err
		}
	}
}

// patience returns how much longer to wait for the running attempts; zero when it is time to ask the next server. It reports the silent
// ones.
func (r *hedgedQuery) patience() time.Duration {
	if len(r.all) == 0 {
		return 0
	}
	if r.chosen.Load() != nil { // no other attempt can continue an answer that was partly handed over
		return r.config.DataTimeout
	}
	var left time.Duration
	for _, a := range r.all {
		if !a.silent { // an answer that begins late may be a partial one, so it must not hold up the other servers
			left = max(left, r.config.Patience-time.Since(r.start)+time.Duration(a.heard.Load()))
		}
	}
	if left > 0 {
		return left
	}
	next := ""
	if r.askable() {
		next = ", and asking the next one"
	}
	for _, a := range r.all {
		if !a.silent {
			a.silent = true
			r.config.Report(Attempt{Server: a.target.name, Err: fmt.Errorf("%w for %v; still waiting for it%s", ErrSilent, r.config.Patience, next)})
		}
	}
	return 0
}

// pause waits between two rounds of asking servers for this time, and then until there is a server to ask: one that was
// asked already and is silent does not count.
func (r *hedgedQuery) pause(ctx context.Context, d time.Duration) error {
	end := time.Now().Add(d)
	for r.askable() || len(r.all) > 0 {
		var over <-chan time.Time
		if r.askable() {
			left := time.Until(end)
			if left <= 0 {
				return nil
			}
			over = time.After(left)
		}
		if err := r.await(ctx, over); err != nil {
			return err
		}
	}
	return nil
}

// askable reports whether there is a server to ask.
func (r *hedgedQuery) askable() bool { return slices.ContainsFunc(r.servers, (*server).askable) }

// await waits until an attempt ends or over receives a value. It returns an error when that ends the hedged query: errAnswered, *sinkError,
// the context's error, or the error of an answer that was partly handed over.
func (r *hedgedQuery) await(ctx context.Context, over <-chan time.Time) error {
	select {
	case a := <-r.ended:
		return r.take(ctx, a)
	case <-over:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("query: %w", ctx.Err())
	}
}

// take processes the result of an attempt at a server.
func (r *hedgedQuery) take(ctx context.Context, a *attempt) error {
	a.target.running = false
	r.all = slices.DeleteFunc(r.all, func(other *attempt) bool { return other == a })
	_, sink := errors.AsType[*sinkError](a.err)
	switch {
	case isFinal(a.err):
		return r.win(a)
	case ctx.Err() != nil:
		return errors.Join(fmt.Errorf("query: %w", ctx.Err()), a.spool.close())
	case sink || r.chosen.Load() == a:
		return errors.Join(a.err, a.spool.close())
	case errors.Is(a.err, errSuperseded):
		return nil
	}
	a.target.refused = refusal(a.err)
	r.fail(Attempt{Server: a.target.name, Err: a.err})
	if r.config.AcceptPartial && errors.Is(a.err, ErrPartialAnswer) && a.spool.size >= r.partial.size {
		r.partial, a.spool = a.spool, r.partial
	}
	if err := a.spool.close(); err != nil {
		return &sinkError{err}
	}
	return nil
}

func (r *hedgedQuery) fail(a Attempt) {
	r.failed = append(r.failed, a)
	r.config.Report(a)
}

// win hands over the complete answer of an attempt at a server.
func (r *hedgedQuery) win(a *attempt) error {
	r.stop()
	defer func() { r.all = append(r.all, a) }() // so that close closes it with the others
	if !r.config.Stream {
		if err := a.spool.replay(r.replayed); err != nil {
			return &sinkError{err}
		}
	}
	return cmp.Or(a.err, errAnswered)
}

// close ends the attempts at servers that still run, waits for them, and removes their stored answers.
func (r *hedgedQuery) close() error {
	r.stop()
	r.running.Wait()
	errs := []error{r.partial.close()}
	for _, a := range r.all {
		errs = append(errs, a.spool.close())
	}
	return errors.Join(errs...)
}
