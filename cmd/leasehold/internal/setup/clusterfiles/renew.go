package clusterfiles

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/certfolder"
)

// firstInstall is the folder, in that of a machine, to which its configuration moves at the first renewal. People copy etc out of habit, and by
// then the machine's own configuration has changes that this one lacks.
const firstInstall = "first-install"

// configuration is the path of a file of a machine's configuration, before or after a renewal.
func (w *writer) configuration(to, file string) string {
	if path := filepath.Join(w.dir, to, firstInstall, filepath.FromSlash(file)); exists(path) {
		return path
	}
	return filepath.Join(w.dir, to, filepath.FromSlash(file))
}

// renew writes what the folder of certificates has into that of a machine, whose own may be former ones.
func (w *writer) renew(to, file string, data []byte, mode fs.FileMode) error {
	path := filepath.Join(w.dir, to, filepath.FromSlash(file))
	old, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || bytes.Equal(old, data) {
		return w.add(to, file, data, mode)
	}
	w.renewed[to] = true
	if err := w.setAside(to); err != nil { // first: after an interruption the next run may find nothing to renew
		return fmt.Errorf("move the configuration to %s: %w", firstInstall, err)
	}
	if filepath.Base(path) == to+certfolder.CertEnding {
		w.successors = append(w.successors, w.keys.Files(to).Certificate)
	}
	if err := os.Remove(path); err != nil {
		return fmt.Errorf("remove a former file: %w", err)
	}
	return w.add(to, file, data, mode)
}

// setAside leaves only certificates and keys in the folder etc of a machine that has got its files in an earlier run.
func (w *writer) setAside(to string) error {
	for _, file := range []string{nodeFile, policyFile, agentFile, userFile} {
		from := filepath.Join(w.dir, to, filepath.FromSlash(file))
		if w.known[to] == "" || !exists(from) {
			continue
		}
		file = filepath.Join(firstInstall, filepath.FromSlash(file))
		if err := w.makeFolders(to, filepath.Dir(file)); err != nil {
			return err
		}
		if err := os.Rename(from, filepath.Join(w.dir, to, file)); err != nil {
			return err
		}
	}
	return nil
}
