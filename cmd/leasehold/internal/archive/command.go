package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"modernc.org/sqlite"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	"github.com/leasehold/leasehold/internal/dnscache"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// reportEvery is how often an archive reports to the cluster, and tries again to write after an error.
const reportEvery = 5 * time.Second

// archiver is one run of `leasehold archive`.
type archiver struct {
	call       cli.AdminCall
	path, name string
	keep       time.Duration
	log        *slog.Logger
	report     atomic.Pointer[adminv1.Archive]

	lastWrite   time.Time // the local time at which the cluster's time was last written to the file
	lastPurge   time.Time // when the last purge ended
	purgeCursor int64     // the id of the last row that the current purge has checked; its next step starts after this row
	blocked     int       // how many purges in a row have met errReaderOpen
}

// Command returns the command `leasehold archive`.
func Command() *cobra.Command {
	a := &archiver{call: cli.AdminCall{Timeout: reportEvery, Names: new(dnscache.Cache)}}
	var keep string
	c := &cobra.Command{
		Use:   "archive --file FILE --keep DURATION",
		Short: "Record who had which address, in a file",
		Long: "Follow the cluster's events into an SQLite file, until SIGTERM. `leasehold history` reads it. What ended longer ago than --keep\n" +
			"is deleted. That has no default, because this is personal data. It needs the role support or operator (docs/history.md).",
		Example: "  leasehold archive --file history.db --keep 180d",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if a.keep, err = parseKeep(keep); err != nil {
				return err
			}
			if a.path, err = filepath.Abs(a.path); err != nil {
				return err
			}
			if a.name == "" {
				host, _ := os.Hostname() // without a host name, the path is enough
				a.name = strings.ToValidUTF8(host+":"+a.path, "?")
			}
			if _, err := a.call.Flag.Credentials(nil); err != nil {
				return err
			}
			a.log = daemon.NewLogger(cmd.ErrOrStderr(), config.Default().Log, &slog.LevelVar{})
			defer daemon.FlushLog(a.log)
			return a.run(cmd.Context())
		},
	}
	a.call.Flag = cli.AddNodesFlag(c, &a.call.Cluster, "")
	c.Flags().StringVar(&a.path, "file", DefaultFile, "the file; it is made if it is missing")
	c.Flags().StringVar(&keep, "keep", "", "how long to keep a lease after its end, such as 180d")
	c.Flags().StringVar(&a.name, "name", "", "its name in findings (default: host name and file)")
	_ = c.MarkFlagRequired("keep") // the flag exists
	c.AddCommand(forgetCommand())
	return c
}

func forgetCommand() *cobra.Command {
	call := cli.AdminCall{Timeout: reportEvery}
	c := &cobra.Command{
		Use:   "forget NAME",
		Short: "End the finding about an archive that is gone for good",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := sendReport(cmd.Context(), call, &adminv1.Archive{Name: args[0], Forgotten: true}); err != nil {
				return err
			}
			return call.Done(cmd, nil, "the cluster no longer expects the archive "+args[0])
		},
	}
	call.Flag = cli.AddNodesFlag(c, &call.Cluster, "")
	return c
}

func sendReport(ctx context.Context, call cli.AdminCall, report *adminv1.Archive) error {
	return call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		_, err := adminv1.NewEventsClient(conn).ReportArchive(ctx, report)
		return err
	})
}

// run writes the file until ctx ends. It retries after errors such as a full disk, but stops if the file is damaged.
func (a *archiver) run(ctx context.Context) error {
	lock, err := os.OpenFile(a.path+".lock", os.O_CREATE|os.O_RDONLY, 0o640)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return fmt.Errorf("another archive writes %s: %w", a.path, err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var reporting sync.WaitGroup
	defer reporting.Wait()
	defer cancel()
	reporting.Go(func() { a.call.Names.Run(ctx, func() []string { return a.call.Cluster }, a.log) })
	reporting.Go(func() {
		call, flag := a.call, *a.call.Flag // a call may change its flag
		call.Flag = &flag
		for wait := time.Second; sleep(ctx, wait); wait = reportEvery {
			if r := a.report.Load(); r != nil {
				_ = sendReport(ctx, call, r) // recordEvents already logs if no node answers
			}
		}
	})
	for {
		err := a.recordEvents(ctx)
		if _, ofFile := errors.AsType[*sqlite.Error](err); !ofFile || errors.Is(err, errDamaged) {
			return err
		}
		if a.report.Swap(&adminv1.Archive{Name: a.name, Error: err.Error()}).GetError() == "" {
			a.log.Error("cannot write the archive; trying again", "error", err)
		}
		if !sleep(ctx, reportEvery) {
			return nil
		}
	}
}

// sleep waits for d. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// recordEvents opens the file, and writes the cluster's events to it, starting at the position stored in the file.
func (a *archiver) recordEvents(ctx context.Context) (err error) {
	w, err := openWriter(a.path)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, w.close()) }()
	opened, err := os.Stat(a.path)
	if err != nil {
		return err
	}
	a.lastWrite = time.Now()
	writes, warned := false, false
	return nodeclient.FollowEvents(ctx, a.call, &adminv1.FollowRequest{From: w.position, Proofs: true, Doubts: true}, func(m *adminv1.FollowResponse) error {
		if now, _ := os.Stat(a.path); !os.SameFile(opened, now) {
			return fmt.Errorf("%s was removed or replaced while the archive ran", a.path)
		}
		if len(m.GetEvents()) > 0 && m.GetEvents()[0].GetKind() == adminv1.LeaseEvent_GAP && w.until > 0 {
			a.log.Warn("no node has the next events; recording a gap, and reading all leases", "since", time.UnixMilli(w.until).UTC())
		}
		if err := w.write(m); err != nil {
			return err
		}
		if !writes {
			a.log.Info("writing the archive", "file", a.path, "keep", a.keep)
		}
		writes, warned, a.lastWrite = true, false, time.Now()
		a.report.Store(&adminv1.Archive{Name: a.name, WrittenMs: w.until, Unproven: w.describeUnprovenSource(), KeepsDeleted: a.blocked > 1})
		return a.applyRetention(ctx, w)
	}, func(err error) error {
		if !warned {
			a.log.Warn("no node sends events; trying again", "error", err)
		}
		writes, warned = false, true
		return a.applyRetention(ctx, w)
	})
}

// applyRetention deletes the next batch of rows that ended longer ago than --keep. As the present time it uses the local time or the cluster's
// time, whichever is earlier. So one wrong clock cannot delete rows too early.
func (a *archiver) applyRetention(ctx context.Context, w *writer) (err error) {
	if time.Since(a.lastPurge) < min(a.keep/10, time.Hour) || w.until == 0 || ctx.Err() != nil {
		return nil
	}
	began := time.Now()
	now := min(began.UnixMilli(), w.until+began.Sub(a.lastWrite).Milliseconds())
	for {
		if a.purgeCursor, err = w.purge(now-a.keep.Milliseconds(), a.purgeCursor); a.purgeCursor == 0 && err == nil {
			break
		} else if err != nil || time.Since(began) > 100*time.Millisecond {
			return err
		}
	}
	a.lastPurge = began
	err = w.compact(ctx, now, min(a.keep/10, day))
	if a.blocked++; !errors.Is(err, errReaderOpen) {
		a.blocked = 0
	}
	switch {
	case errors.Is(err, errDamaged):
		return err
	case a.blocked > 0:
		a.lastPurge = time.Now() // SQLite has waited for the reader; with a short --keep the next purge would be due already
		a.log.Warn("deleted leases stay in the file until its reader ends; trying again at the next deletion", "error", err)
	case err != nil && ctx.Err() == nil:
		a.log.Error("cannot write the file anew, so remains of deleted rows may be in it; this needs twice its size of free space", "error", err)
	}
	return nil
}
