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

// firstInstall is the subfolder to which a machine's configuration moves when its certificate or key is first renewed. Users tend to copy the whole
// folder etc to the machine again. If the configuration stayed in etc, that copy would overwrite the changes made on the machine.
const firstInstall = "first-install"

// configPath returns the path of a machine's configuration file. After a renewal the file is in firstInstall.
func (w *writer) configPath(to, file string) string {
	if path := filepath.Join(w.dir, to, firstInstall, filepath.FromSlash(file)); exists(path) {
		return path
	}
	return filepath.Join(w.dir, to, filepath.FromSlash(file))
}

// installCredential writes a certificate or a key into the folder of a machine. It replaces an older version, and records that as a renewal.
func (w *writer) installCredential(to, file string, data []byte, mode fs.FileMode) error {
	path := filepath.Join(w.dir, to, filepath.FromSlash(file))
	old, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) || bytes.Equal(old, data) {
		return w.writeIfMissing(to, file, data, mode)
	}
	w.renewed[to] = true
	if err := w.moveToFirstInstall(to); err != nil { // this comes first, because after an interruption the next run may find nothing to renew
		return fmt.Errorf("move the configuration to %s: %w", firstInstall, err)
	}
	if filepath.Base(path) == to+certfolder.CertEnding {
		w.successors = append(w.successors, w.keys.Files(to).Certificate)
	}
	if err := os.Remove(path); err != nil {
		return fmt.Errorf("remove a former file: %w", err)
	}
	return w.writeIfMissing(to, file, data, mode)
}

// moveToFirstInstall moves the configuration files that an earlier run wrote for a machine into the subfolder firstInstall. Only certificates and
// keys stay in etc.
func (w *writer) moveToFirstInstall(to string) error {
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
