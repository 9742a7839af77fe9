package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/atomicfile"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func snapshotSaveCommand() *cobra.Command {
	var call cli.AdminCall
	var force, consistent bool
	c := &cobra.Command{
		Use:   "save FILE|-",
		Short: "Save the whole state of the cluster to a file, from one node",
		Long: "Save the whole state of the cluster (bindings, links, sources and settings) to a file or to standard output. The node that\n" +
			"is asked writes a snapshot to its own disk, and sends it. Everything is verified: the file gets its name only when it is\n" +
			"complete.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			s := saver{file: args[0], force: force, consistent: consistent}
			info, err := s.save(cmd, &call)
			if err != nil && consistent && s.noLeader {
				return fmt.Errorf("%w\n--consistent=false saves what one node has, if that node has not restarted since the quorum was lost", err)
			} else if err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			if s.file == standardStream {
				out = cmd.ErrOrStderr()
			}
			if call.JSON {
				return cli.PrintJSON(out, SnapshotJSON(s.file, info))
			}
			return printSnapshot(out, "saved", info)
		},
	}
	call.Flags(c)
	c.Flags().Lookup("timeout").DefValue = "0s"
	call.Timeout = 0
	c.Flags().BoolVar(&force, "force", false, "replace an existing file")
	c.Flags().BoolVar(&consistent, "consistent", true, "first wait until the node has everything that was acknowledged")
	return c
}

// saver saves a snapshot.
type saver struct {
	file              string
	force, consistent bool
	noLeader          bool // whether the last node that was asked failed because it had no leader to confirm that its state is up to date
}

func (s *saver) save(cmd *cobra.Command, call *cli.AdminCall) (fsm.SnapshotInfo, error) {
	if s.file == standardStream {
		return s.fetch(cmd.Context(), call, cmd.OutOrStdout(), nil)
	}
	if err := s.checkTarget(); err != nil {
		return fsm.SnapshotInfo{}, err
	}
	temporary, err := os.CreateTemp(filepath.Dir(s.file), "."+filepath.Base(s.file)+".new-*") // the mode is 0600, because a snapshot has all leases
	if err != nil {
		return fsm.SnapshotInfo{}, err
	}
	info, err := s.fetch(cmd.Context(), call, temporary, func() error { return truncateFile(temporary) })
	if err == nil {
		err = temporary.Sync()
	}
	if err = errors.Join(err, temporary.Close()); err == nil {
		err = s.renameToTarget(temporary.Name())
	}
	if err != nil {
		if rerr := os.Remove(temporary.Name()); !errors.Is(rerr, fs.ErrNotExist) {
			err = errors.Join(err, rerr)
		}
		return fsm.SnapshotInfo{}, err
	}
	return info, nil
}

// checkTarget returns an error if the target file exists and may not be replaced.
func (s *saver) checkTarget() error {
	info, err := os.Lstat(s.file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s exists and is not a regular file", s.file)
	case !s.force:
		return fmt.Errorf("%s exists: use another name, or --force to replace it", s.file)
	}
	return nil
}

// renameToTarget renames the temporary file to the target, and syncs the folder.
func (s *saver) renameToTarget(temporary string) error {
	if err := s.checkTarget(); err != nil { // another process may have created the file meanwhile
		return err
	}
	return atomicfile.RenameSynced(temporary, s.file)
}

// truncateFile truncates the temporary file, so that the snapshot can be fetched again.
func truncateFile(f *os.File) error {
	_, err := f.Seek(0, io.SeekStart)
	return errors.Join(err, f.Truncate(0))
}

// fetch streams a snapshot from a node to out, and verifies it. It calls reset to empty out before it asks a node. If reset is nil, another
// node is asked only while nothing has been written.
func (s *saver) fetch(ctx context.Context, call *cli.AdminCall, out io.Writer, reset func() error) (info fsm.SnapshotInfo, err error) {
	err = call.Do(ctx, func(ctx context.Context, admin adminv1.AdminClient) error {
		if reset != nil {
			if err := reset(); err != nil {
				return err
			}
		}
		stream, err := admin.SaveSnapshot(ctx, &adminv1.SaveSnapshotRequest{Consistent: s.consistent})
		if err != nil {
			return err
		}
		r := &snapshotReader{stream: stream}
		info, err = fsm.VerifySnapshot(io.TeeReader(r, out))
		s.noLeader = cli.NoLeader(r.err)
		switch {
		case r.err != nil && reset == nil && r.begun:
			return fmt.Errorf("%w: %w", cli.ErrInterrupted, cli.CallError{Err: r.err})
		case r.err != nil:
			return r.err
		}
		return err
	})
	return info, err
}

// snapshotReader is an io.Reader for the stream of a SaveSnapshot call.
type snapshotReader struct {
	stream interface {
		Recv() (*adminv1.SaveSnapshotResponse, error)
	}
	piece []byte
	begun bool  // at least one message has arrived
	err   error // the error that ended the stream
}

// Read implements io.Reader.
func (p *snapshotReader) Read(b []byte) (int, error) {
	for len(p.piece) == 0 {
		r, err := p.stream.Recv()
		if errors.Is(err, io.EOF) {
			return 0, io.EOF
		}
		if err != nil {
			p.err = err
			return 0, err
		}
		p.piece, p.begun = r.GetData(), true
	}
	n := copy(b, p.piece)
	p.piece = p.piece[n:]
	return n, nil
}
