package operator

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
)

// rememberOwner records the owner of a node's data directory before root writes to it, as in `leasehold recover`. The node runs as its own
// user, and could not read files that belong to root. If the directory does not exist yet, the owner of its nearest existing parent is
// used. The returned function gives everything in the directory to that owner. It does not follow symbolic links in the directory, because
// their targets may not belong to the node.
func rememberOwner(dir string) (restoreOwner func() error, err error) {
	if os.Geteuid() != 0 {
		return func() error { return nil }, nil
	}
	_ = cli.IgnoreSIGPIPE() // never undone: the files must get their owner back even if the reader of the output, such as head, ends first
	made := dir
	info, err := os.Stat(dir)
	for errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
		made, dir = dir, filepath.Dir(dir)
		info, err = os.Stat(dir)
	}
	if err != nil {
		return nil, fmt.Errorf("find the owner of the data directory: %w", err)
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return func() error { return nil }, nil
	}
	return func() error {
		if err := chownTree(made, int(owner.Uid), int(owner.Gid)); err != nil {
			return fmt.Errorf("give the data directory back to its owner: %w", err)
		}
		return nil
	}, nil
}

// chownTree sets the user and the group of a data directory and of everything in it. A missing directory is no error.
func chownTree(dir string, uid, gid int) (err error) {
	root, err := os.OpenRoot(dir) // follows symbolic links: with DynamicUser=yes, /var/lib/leasehold is a link to private/leasehold
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, root.Close()) }()
	return fs.WalkDir(root.FS(), ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return root.Lchown(path, uid, gid)
	})
}

// resolveDataDir returns the path at which to create a node's data directory. systemd makes /var/lib/leasehold a link to
// /var/lib/private/leasehold. If a user has removed the link or its target, resolveDataDir returns the path of the target. A directory in the place
// of the link would keep systemd from starting the node.
func resolveDataDir(dir string) string {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return dir
	}
	target, err := os.Readlink(dir)
	switch {
	case err != nil: // there is no link either
		private := filepath.Join(filepath.Dir(dir), "private", filepath.Base(dir))
		if info, err := os.Stat(private); err == nil && info.IsDir() {
			return private
		}
		return dir
	case filepath.IsAbs(target):
		return target
	}
	return filepath.Join(filepath.Dir(dir), target)
}
