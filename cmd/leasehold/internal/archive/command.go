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

	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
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

	heard   time.Time // when the file's time was last that of the cluster
	purged  time.Time // when the last purge ended
	purging int64     // where the purge goes on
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
				host, _ := os.Hostname() // the path alone will do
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
			if err := send(cmd.Context(), call, &adminv1.Archive{Name: args[0], Forgotten: true}); err != nil {
				return err
			}
			return call.Done(cmd, nil, "the cluster no longer expects the archive "+args[0])
		},
	}
	call.Flag = cli.AddNodesFlag(c, &call.Cluster, "")
	return c
}

func send(ctx context.Context, call cli.AdminCall, report *adminv1.Archive) error {
	return call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		_, err := adminv1.NewEventsClient(conn).ReportArchive(ctx, report)
		return err
	})
}

// run writes the file until ctx ends. It outlasts a full disk, but writes nothing more to a damaged file.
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
		for wait := time.Second; pause(ctx, wait); wait = reportEvery {
			if r := a.report.Load(); r != nil {
				_ = send(ctx, call, r) // follow logs that no node answers
			}
		}
	})
	for {
		err := a.follow(ctx)
		if _, ofFile := errors.AsType[*sqlite.Error](err); !ofFile || errors.Is(err, errDamaged) {
			return err
		}
		if a.report.Swap(&adminv1.Archive{Name: a.name, Error: err.Error()}).GetError() == "" {
			a.log.Error("cannot write the archive; trying again", "error", err)
		}
		if !pause(ctx, reportEvery) {
			return nil
		}
	}
}

func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// follow opens the file, and goes on from its position.
func (a *archiver) follow(ctx context.Context) (err error) {
	w, err := openWriter(a.path)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, w.close()) }()
	opened, err := os.Stat(a.path)
	if err != nil {
		return err
	}
	a.heard = time.Now()
	writes, warned := false, false
	return nodeclient.FollowEvents(ctx, a.call, &adminv1.FollowRequest{From: w.position, Proofs: true}, func(m *adminv1.FollowResponse) error {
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
		writes, warned, a.heard = true, false, time.Now()
		a.report.Store(&adminv1.Archive{Name: a.name, WrittenMs: w.until, Unproven: w.unproven()})
		return a.expire(ctx, w)
	}, func(err error) error {
		if !warned {
			a.log.Warn("no node sends events; trying again", "error", err)
		}
		writes, warned = false, true
		return a.expire(ctx, w)
	})
}

// expire does the next steps of deleting what is past the retention. The earlier of two clocks counts, so that a wrong one deletes nothing.
func (a *archiver) expire(ctx context.Context, w *writer) (err error) {
	if time.Since(a.purged) < min(a.keep/10, time.Hour) || w.until == 0 {
		return nil
	}
	began := time.Now()
	now := min(began.UnixMilli(), w.until+began.Sub(a.heard).Milliseconds())
	for {
		if a.purging, err = w.purge(now-a.keep.Milliseconds(), a.purging); a.purging == 0 && err == nil {
			break
		} else if err != nil || time.Since(began) > 100*time.Millisecond {
			return err
		}
	}
	a.purged = began
	if err := w.compact(ctx, now, min(a.keep/10, day)); errors.Is(err, errDamaged) {
		return err
	} else if err != nil && ctx.Err() == nil {
		a.log.Error("cannot write the file anew, so remains of deleted rows may be in it; this needs twice its size of free space", "error", err)
	}
	return nil
}
