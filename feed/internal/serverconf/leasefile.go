package serverconf

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// SameLeaseFile reports whether the lease file that an agent follows can be the one that a server's configuration names. Links and mounts can
// give a file several names.
func SameLeaseFile(followed, named string) bool {
	sameName := filepath.Base(followed) == filepath.Base(named)
	if followed == named || sameFile(followed, named) {
		return true
	}
	if !filepath.IsAbs(named) { // the agent does not know the server's working directory
		return sameName
	}
	_, err := os.Stat(filepath.Dir(named))
	inContainer := errors.Is(err, fs.ErrNotExist) // the server's folder is mounted at another path
	return sameName && (inContainer || sameFile(filepath.Dir(followed), filepath.Dir(named)))
}

func sameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}
