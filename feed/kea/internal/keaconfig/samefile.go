package keaconfig

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// sameFile reports whether two paths lead to one file, or will when there is one: Kea takes it away for a moment when it rotates it.
func sameFile(a, b string) bool {
	a, b = BehindLinks(a), BehindLinks(b)
	if a == b {
		return true
	}
	if same(a, b) {
		return true
	}
	return filepath.Base(a) == filepath.Base(b) && same(filepath.Dir(a), filepath.Dir(b))
}

func same(a, b string) bool {
	x, err := os.Stat(a)
	if err != nil {
		return false
	}
	y, err := os.Stat(b)
	return err == nil && os.SameFile(x, y)
}

// BehindLinks is the path of Kea's lease file, to which links may lead. What Kea sets aside of a lease file is beside it,
// and not beside a link.
func BehindLinks(path string) string {
	const most = 40 // as the kernel has it
	for range most {
		if folder, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
			path = filepath.Join(folder, filepath.Base(path))
		}
		target, err := os.Readlink(path)
		if err != nil {
			break
		}
		if !filepath.IsAbs(target) {
			target = filepath.Dir(path) + "/" + target // its .. are those of the real folders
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

// mounted reports whether a file is on another file system than the machine itself. Then Kea may write it under another
// path, on another machine.
func mounted(path string) bool {
	var file, root syscall.Stat_t
	return syscall.Stat(path, &file) == nil && syscall.Stat("/", &root) == nil && file.Dev != root.Dev
}

// newer reports whether the file a was written later than b, or only a is there.
func newer(a, b string) bool {
	x, err := os.Stat(a)
	if err != nil {
		return false
	}
	y, err := os.Stat(b)
	return err != nil || x.ModTime().After(y.ModTime())
}
