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
	hookTimeout   = 5 * time.Second // how long the command of --up or --down may run
	announceRetry = time.Second     // the pause before a failed announcement is repeated
)

// readiness says whether a node should get the relays' queries. Its number is written to the track file, which keepalived reads; but see
// writeTrackFiles.
type readiness int

const (
	isReady   readiness = 0
	notReady  readiness = 1 // use this node only if no other node answers
	isPartial readiness = 2 // it is not ready, but gives partial answers: use it if no node is ready
	isGone    readiness = 3 // never use this node: it is draining, hangs or does not run
)

// PartialSuffix makes the name of a second file from that of the track file. It has 1 while the node gives partial answers, and else 0.
const PartialSuffix = ".partial"

// announceTarget says how the node's readiness is announced to other programs: by a file, by shell commands, or by both.
type announceTarget struct {
	file     string // path of the file to which the readiness is written as a number; may be empty
	up, down string // up runs when the node is ready, and down when it is not; both are shell commands, and may be empty
	partial  string // unless it is empty, it runs instead of down while the node gives partial answers
}

// publish announces the node's readiness to other programs, such as keepalived. It runs the command even if it cannot write the file.
func (a announceTarget) publish(ctx context.Context, r readiness) error {
	command := a.down
	if r == isReady {
		command = a.up
	} else if r == isPartial && a.partial != "" {
		command = a.partial
	}
	var errs []error
	if a.file != "" {
		errs = append(errs, writeTrackFiles(a.file, r))
	}
	if command != "" {
		errs = append(errs, runHook(ctx, command))
	}
	return errors.Join(errs...)
}

// writeTrackFiles writes the track file, and the second file beside it. For keepalived any number above 1 in the first is a fault, so isPartial
// needs the second. That one raises the priority, so it has 1 only while the first lowers it.
func writeTrackFiles(path string, r readiness) error {
	if r != isPartial {
		return errors.Join(writeTrackFile(path+PartialSuffix, 0), writeTrackFile(path, int(r)))
	}
	if err := writeTrackFile(path, int(notReady)); err != nil {
		return err
	}
	return writeTrackFile(path+PartialSuffix, 1)
}

// writeTrackFile atomically replaces the file from which keepalived reads the node's readiness.
func writeTrackFile(path string, value int) error {
	if err := atomicfile.Write(path, fmt.Appendln(nil, value), 0o644); err != nil {
		return fmt.Errorf("write track file: %w", err)
	}
	return nil
}

func runHook(ctx context.Context, command string) error {
	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", command)
	cmd.WaitDelay = time.Second // limits the wait for children of the shell that keep its output open
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("run %q: %w: %s", command, err, strings.TrimSpace(string(out)))
	}
	return nil
}

// announcer announces a node's readiness when it changes. A slow command delays the next announcement, but never blocks setReadiness. If
// there are several changes meanwhile, only the last one is announced.
type announcer struct {
	to     announceTarget
	repeat time.Duration
	log    *slog.Logger
	wake   chan struct{}

	mu    sync.Mutex
	known bool // whether setReadiness was called
	is    readiness
	why   string
}

// newAnnouncer returns an announcer that is not running yet. Unless repeat is 0, it repeats its announcement at that interval.
func newAnnouncer(to announceTarget, repeat time.Duration, log *slog.Logger) *announcer {
	return &announcer{to: to, repeat: repeat, log: log, wake: make(chan struct{}, 1)}
}

// setReadiness sets the readiness to announce.
func (a *announcer) setReadiness(is readiness, why string) {
	a.mu.Lock()
	changed := !a.known || is != a.is
	a.known, a.is, a.why = true, is, why
	a.mu.Unlock()
	if changed {
		select {
		case a.wake <- struct{}{}:
		default: // a wake-up is already pending
		}
	}
}

func (a *announcer) currentReadiness() (known bool, is readiness, why string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.known, a.is, a.why
}

// run announces the node's readiness until ctx ends, and then announces that the node is gone. It waits for the first call of setReadiness. So the
// announcement of an earlier process stays valid until the node's state is known.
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
			_ = a.publishAndLog(context.WithoutCancel(ctx), isGone, "the agent ends", !announced || last != isGone) // errors are logged
			return
		}
		next := a.repeat
		if known, is, why := a.currentReadiness(); known {
			err := a.publishAndLog(ctx, is, why, !announced || is != last)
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

// publishAndLog announces the readiness. It logs a failure, and also a success if changed is set.
func (a *announcer) publishAndLog(ctx context.Context, is readiness, why string, changed bool) error {
	err := a.to.publish(ctx, is)
	switch {
	case err != nil && ctx.Err() != nil: // interrupted: run announces isGone next
	case err != nil:
		a.log.Error("cannot announce readiness", "error", err)
	case changed && is == isReady:
		a.log.Info("ready")
	case changed:
		a.log.Warn("not ready", "gone", is == isGone, "partial", is == isPartial, "why", why)
	}
	return err
}
