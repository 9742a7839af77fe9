package keaconfig

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// sameFile reports whether two paths lead to the same file. The file need not exist, because it is missing for a moment while Kea rotates it.
func sameFile(a, b string) bool {
	a, b = BehindLinks(a), BehindLinks(b)
	return a == b || sameInode(a, b) || filepath.Base(a) == filepath.Base(b) && sameInode(filepath.Dir(a), filepath.Dir(b))
}

func sameInode(a, b string) bool {
	x, err := os.Stat(a)
	if err != nil {
		return false
	}
	y, err := os.Stat(b)
	return err == nil && os.SameFile(x, y)
}

// BehindLinks resolves the symbolic links of a path, also if the file is missing. Kea's older lease files are beside the file, not beside a link.
func BehindLinks(path string) string {
	const most = 40 // the kernel's limit
	for range most {
		if folder, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
			path = filepath.Join(folder, filepath.Base(path))
		}
		target, err := os.Readlink(path)
		if err != nil {
			break
		}
		if !filepath.IsAbs(target) {
			target = filepath.Dir(path) + "/" + target // not Join, which would resolve .. without following links
		}
		path = target
	}
	return path
}

// Absent reports whether there is nothing at a path that Kea's configuration names.
func Absent(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// isMounted reports whether a file is on a file system other than the root file system. Then Kea may run on another machine, and write the file under
// another path.
func isMounted(path string) bool {
	var file, root syscall.Stat_t
	return syscall.Stat(path, &file) == nil && syscall.Stat("/", &root) == nil && file.Dev != root.Dev
}

// isNewer reports whether file a was written later than file b, or a exists and b does not.
func isNewer(a, b string) bool {
	x, err := os.Stat(a)
	if err != nil {
		return false
	}
	y, err := os.Stat(b)
	return err != nil || x.ModTime().After(y.ModTime())
}
