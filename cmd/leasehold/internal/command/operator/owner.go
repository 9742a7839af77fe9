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

// keepOwner notes whom a node's data directory belongs to before root works on it, as with `leasehold recover`: the node,
// which runs as a user of its own, could not read what root wrote. One that is not there yet belongs to whom the folder
// belongs to that it will be made in. The function that it returns gives everything in the directory to that user. Links in
// it are not followed: what is outside is not the node's.
func keepOwner(dir string) (giveBack func() error, err error) {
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
		if err := giveTo(made, int(owner.Uid), int(owner.Gid)); err != nil {
			return fmt.Errorf("give the data directory back to its owner: %w", err)
		}
		return nil
	}, nil
}

// giveTo makes a node's data directory, if it is there, and everything in it belong to a user and a group.
func giveTo(dir string, uid, gid int) (err error) {
	root, err := os.OpenRoot(dir) // goes through links: with DynamicUser=yes systemd has /var/lib/leasehold lead to private/leasehold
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

// behindLink is where a node's data directory is to be made: people who remove /var/lib/private/leasehold leave systemd's
// link to it, and those who remove /var/lib/leasehold remove only the link. With a folder in the link's place systemd does not start the node.
func behindLink(dir string) string {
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
