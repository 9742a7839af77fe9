package ready

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/cluster/health"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/internal/notready"
)

const (
	heartbeat   = health.Heartbeat
	followPause = 50 * time.Millisecond // the pause between two attempts to reach the node

	// leaseMargin is added to Raft's leader lease to get the time for which a node may be silent. A node counts as hanging if it stalls for longer than
	// that lease. The margin is needed because the node's last line may have come up to one heartbeat before the stall began.
	leaseMargin    = heartbeat
	defaultSilence = 600*time.Millisecond + leaseMargin // the allowed silence of a node that has not reported its leader lease
)

// errSilent means that the node's process hangs: its connection is open, but no line arrives.
var errSilent = errors.New("the node is silent")

// follower reads a node's /readyz/watch stream, and reconnects when the stream ends.
type follower struct {
	url              string
	silence          time.Duration
	silenceFromLease bool                           // whether to compute silence from the Raft leader lease that the node reports
	report           func(is readiness, why string) // is called with each new state of the node, and must not block
}

// run reports each line of the stream to f.report until ctx ends. A node counts as gone if it cannot be reached, closes the connection or sends
// nothing.
func (f *follower) run(ctx context.Context) {
	transport := &http.Transport{DisableKeepAlives: true}
	client := &http.Client{Transport: transport}
	again := time.NewTicker(followPause)
	defer again.Stop()
	for ctx.Err() == nil {
		if err := f.readStream(ctx, client); ctx.Err() == nil {
			f.report(isGone, err.Error())
		}
		select {
		case <-again.C:
		case <-ctx.Done():
		}
	}
}

// readStream reads the lines of one connection, and returns the reason why the connection ended.
func (f *follower) readStream(ctx context.Context, client *http.Client) error {
	var counting sync.WaitGroup
	defer counting.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var left atomic.Int64
	left.Store(int64(f.silence))
	counting.Go(func() {
		countDown(ctx, &left)
		cancel(errSilent)
	})
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, f.url, nil)
	if err != nil {
		return fmt.Errorf("ask %s: %w", f.url, err)
	}
	r, err := client.Do(request)
	if err != nil {
		return orCause(ctx, err)
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", f.url, r.Status)
	}
	if lease, err := time.ParseDuration(r.Header.Get(notready.LeaseHeader)); err == nil && f.silenceFromLease {
		f.silence = lease + leaseMargin
	}
	lines := bufio.NewScanner(r.Body)
	lines.Buffer(nil, cli.MaxReadyLine)
	for lines.Scan() {
		left.Store(int64(f.silence))
		switch reasons, ok := notready.ParseLine(lines.Text()); {
		case !ok:
			return fmt.Errorf("%s: unknown line %q", f.url, lines.Text())
		case len(reasons) == 0:
			f.report(isReady, "")
		case notready.Has(reasons, notready.Diverged, notready.Draining, notready.Stopping, notready.Removed): // the node does not recover from these states by itself
			f.report(isGone, notready.Join(reasons))
		case notready.Has(reasons, notready.Partial):
			f.report(isPartial, notready.Join(reasons))
		default:
			f.report(notReady, notready.Join(reasons))
		}
	}
	if err := lines.Err(); err != nil {
		return orCause(ctx, err)
	}
	return errors.New("the node has closed the stream")
}

// countDown is a timeout that counts ticks instead of wall time, as the probes of a leader do. So a pause of the whole machine counts as only one
// missed heartbeat. left is the remaining time in nanoseconds, and each tick subtracts one heartbeat. countDown returns when left is negative or
// ctx ends.
func countDown(ctx context.Context, left *atomic.Int64) {
	tick := time.NewTicker(heartbeat)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			if left.Add(-int64(heartbeat)) < 0 {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// orCause returns the cause of ctx if ctx has ended, and err otherwise.
func orCause(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}
