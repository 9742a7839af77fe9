package requestor

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// sinkError is an error of the function that receives the clients, or of the temporary file: asking another server does not help.
type sinkError struct{ err error }

func (e *sinkError) Error() string { return e.err.Error() }

// errSuperseded ends an attempt that was about to hand over its first client when another attempt already had.
var errSuperseded = errors.New("another server answered first")

// attempt is one try to get an answer from one address of a server.
type attempt struct {
	race   *hedgedQuery
	target *target
	spool  spool
	heard  atomic.Int64 // when data last came, or the attempt began: nanoseconds since the hedged query began
	silent bool         // the next server was asked because this one is silent; used by the hedged query only
	err    error        // how it ended; set before it is reported
}

// markAlive records that the server has sent something.
func (a *attempt) markAlive() { a.heard.Store(int64(time.Since(a.race.start))) }

// run asks the server, and reports the result to the hedged query, unless that has ended.
func (a *attempt) run(ctx context.Context) {
	a.err = a.ask(ctx)
	select {
	case a.race.ended <- a:
	case <-ctx.Done():
	}
}

// asker asks the server of an attempt, and calls its method found with each message that has a client.
type asker func(ctx context.Context, a *attempt) error

func (a *attempt) ask(ctx context.Context) error {
	err := a.race.exchange(ctx, a)
	// With Config.Stream, only the first attempt that calls claim may deliver its answer. An attempt with an empty answer has not called claim yet, so call it
	// here.
	if isFinal(err) && a.race.config.Stream && !a.race.claim(a) {
		return errSuperseded
	}
	return err
}

// isFinal reports whether an answer that has ended with err is final, which means that no other server could give more leases.
func isFinal(err error) bool { return err == nil || errors.Is(err, ErrUnwatched) }

// found takes one message of the server's answer, and stores it. With Config.Stream it calls handOver instead: after the first call no
// other attempt may do so.
func (a *attempt) found(message []byte, handOver func() error) (err error) {
	switch {
	case !a.race.config.Stream:
		err = a.spool.add(message)
	case !a.race.claim(a):
		return errSuperseded
	default:
		err = handOver()
	}
	if err != nil {
		return &sinkError{err}
	}
	return nil
}
