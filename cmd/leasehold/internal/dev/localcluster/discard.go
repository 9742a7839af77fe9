package localcluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/leasehold/leasehold/internal/shell"
)

// pathsToCreate lists the paths that a cluster with this number of nodes will create in dir. If dir does not exist, it returns only dir.
func pathsToCreate(dir string, nodes int) (out []string) {
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		return []string{dir}
	}
	names := []string{"cluster.json"}
	for i := range nodes {
		name := fmt.Sprintf("node%d", i+1)
		names = append(names, name, name+".yaml", name+".log")
	}
	for _, name := range names {
		path := filepath.Join(dir, name)
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
			out = append(out, path)
		}
	}
	return out
}

// Discard removes the files of a cluster that could not be started, so that its folder can be used again. Older files stay. The nodes must
// not be running.
func (c *Cluster) Discard() error {
	var errs []error
	for _, path := range c.made {
		if err := os.RemoveAll(path); err != nil {
			errs = append(errs, fmt.Errorf("remove what the cluster left: %w", err))
		}
	}
	return errors.Join(errs...)
}

// startCommands returns the commands that start the nodes of the cluster in dir, one on each line.
func startCommands(binary, dir string) string {
	files, _ := filepath.Glob(filepath.Join(dir, "node*.yaml")) // only a wrong pattern gives an error
	var b strings.Builder
	for _, file := range files {
		fmt.Fprintf(&b, "\n  %s server --config %s", shell.Word(binary), shell.Word(file))
	}
	return b.String()
}
