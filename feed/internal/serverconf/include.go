package serverconf

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// MaxIncludes is how many files a configuration may include in all: generated ones have one for each site.
const MaxIncludes = 100_000

// FindInclude returns the path of an included file. Kea and dhcpd open a relative name from their working directory, which an agent does not
// know. So it is looked for beside the configuration file, then in each folder above it, then in the agent's own working directory. The
// error wraps fs.ErrNotExist.
func FindInclude(name, configuration string) (string, error) {
	if filepath.IsAbs(name) {
		return name, nil
	}
	beside := filepath.Dir(configuration)
	if path := filepath.Join(beside, name); mayExist(path) {
		return path, nil
	}
	if folder, err := filepath.Abs(beside); err == nil {
		for above := filepath.Dir(folder); above != folder; folder, above = above, filepath.Dir(above) {
			if path := filepath.Join(above, name); mayExist(path) {
				return path, nil
			}
		}
	}
	if mayExist(name) {
		return name, nil
	}
	return "", fmt.Errorf("%s: %w in %s or a folder above it: the server opens it from its own working directory, which the agent does not know; "+
		"write the full path in the include", name, fs.ErrNotExist, beside)
}

// mayExist reports whether a file may exist at path. It returns true if permission is denied, so that opening the file reports that error.
func mayExist(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir() || errors.Is(err, fs.ErrPermission)
}
