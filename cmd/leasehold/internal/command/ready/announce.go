package ready

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/internal/atomicfile"
)

const (
	hookTimeout   = 5 * time.Second // for a command of --up or --down
	announceRetry = time.Second     // after an announcement failed
)

// readiness is how suitable a node is for the relays' queries. The track file contains this number.
type readiness int

const (
	isReady  readiness = 0
	notReady readiness = 1 // use this node only if no other node is ready
	isGone   readiness = 3 // never use this node: it is draining, hangs or does not run
)

// announcement is where readiness is announced.
type announcement struct {
	file     string // holds the number of the readiness; empty: none
	up, down string // shell commands, for ready and not; empty: none
}

// publish announces to the programs beside the node, such as keepalived, whether it is ready. If the file or the command fails, the
// other is still used.
func (a announcement) publish(ctx context.Context, r readiness) error {
	command := a.down
	if r == isReady {
		command = a.up
	}
	var errs []error
	if a.file != "" {
		errs = append(errs, writeAtOnce(a.file, fmt.Sprintf("%d\n", r)))
	}
	if command != "" {
		errs = append(errs, runHook(ctx, command))
	}
	return errors.Join(errs...)
}

// writeAtOnce atomically replaces the track file.
func writeAtOnce(path, text string) error {
	if err := atomicfile.Write(path, []byte(text), 0o644); err != nil {
		return fmt.Errorf("write track file: %w", err)
	}
	return nil
}

func runHook(ctx context.Context, command string) error {
	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", command)
	cmd.WaitDelay = time.Second // for children of the shell that hold its output
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("run %q: %w: %s", command, err, strings.TrimSpace(string(out)))
	}
	return nil
}

// announcer announces a node's readiness as it changes. A slow command holds up the next announcement, never the caller of want: of several
// changes in the meantime only the last is announced.
type announcer struct {
	to     announcement
	repeat time.Duration
	log    *slog.Logger
	wake   chan struct{}

	mu    sync.Mutex
	known bool // whether want was called
	is    readiness
	why   string
}

// newAnnouncer returns an announcer of a node's readiness, at each change and again every repeat, if that is not 0. It starts
// nothing.
func newAnnouncer(to announcement, repeat time.Duration, log *slog.Logger) *announcer {
	return &announcer{to: to, repeat: repeat, log: log, wake: make(chan struct{}, 1)}
}

// want sets the readiness to announce.
func (a *announcer) want(is readiness, why string) {
	a.mu.Lock()
	changed := !a.known || is != a.is
	a.known, a.is, a.why = true, is, why
	a.mu.Unlock()
	if changed {
		select {
		case a.wake <- struct{}{}:
		default: // it will look anyway
		}
	}
}

func (a *announcer) wanted() (known bool, is readiness, why string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.known, a.is, a.why
}

// run announces whether the node is ready until ctx ends; then it announces that the node is gone. Before want was first called
// nothing is announced: the former announcement stands until the node was asked.
func (a *announcer) run(ctx context.Context) {
	again := time.NewTimer(0)
	defer again.Stop()
	var announced bool
	var last readiness
	for {
		select {
		case <-a.wake:
		case <-again.C:
		case <-ctx.Done():
			_ = a.publishChange(context.WithoutCancel(ctx), isGone, "the agent ends", !announced || last != isGone) // it was logged
			return
		}
		next := a.repeat
		if known, is, why := a.wanted(); known {
			err := a.publishChange(ctx, is, why, !announced || is != last)
			if err != nil {
				next = announceRetry
			}
			announced, last = err == nil, is
		}
		if next > 0 {
			again.Reset(next)
		}
	}
}

// publishChange makes the announcement of a node's readiness, and logs it if it is news or fails.
func (a *announcer) publishChange(ctx context.Context, is readiness, why string, news bool) error {
	err := a.to.publish(ctx, is)
	switch {
	case err != nil && ctx.Err() != nil: // broken off; the end is announced next
	case err != nil:
		a.log.Error("cannot announce readiness", "error", err)
	case news && is == isReady:
		a.log.Info("ready")
	case news:
		a.log.Warn("not ready", "gone", is == isGone, "why", why)
	}
	return err
}
