package certfolder

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/leasehold/leasehold/internal/keyfile"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// Names of the authorities' files, without ending. The two authorities are not interchangeable.
const (
	RelayCA   = "ca"         // for connections from relays, on the leasequery port
	ClusterCA = "cluster-ca" // for connections to the cluster's own ports
)

// Endings of the names of files.
const (
	CertEnding = ".pem"
	KeyEnding  = ".key"
)

// Folder is the path of a folder with certificates and their keys, in PEM.
type Folder string

// Files is where a certificate and its key are. Its JSON form is what commands print.
type Files struct {
	Certificate string `json:"certificate"`
	Key         string `json:"key"`
}

// Files returns the paths of a certificate and its key. base is their name without ending.
func (f Folder) Files(base string) Files {
	return Files{Certificate: filepath.Join(string(f), base+CertEnding), Key: filepath.Join(string(f), base+KeyEnding)}
}

// CheckBase returns an error if base, a file name without ending, points into another folder or names an authority's files.
func CheckBase(base string) error {
	isPath := base != filepath.Base(base) || base == "." || base == ".."
	isAuthority := base == RelayCA || base == ClusterCA
	if isPath || isAuthority {
		return fmt.Errorf("%q: want the name of a file without folder, other than %q and %q", base, RelayCA, ClusterCA)
	}
	return nil
}

// Read reads a certificate and its key, and returns them as plain PEM, however they were saved.
func (f Folder) Read(base string) (p authority.Pair, err error) {
	at := f.Files(base)
	pair, chain, err := keyfile.ReadKeyPair(at.Certificate, at.Key)
	if err != nil {
		return p, err
	}
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		return p, fmt.Errorf("%s: %w", at.Key, err)
	}
	for _, c := range chain {
		p.Certificate = append(p.Certificate, encodePEM(c)...)
	}
	p.Key = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	return p, nil
}

// Write writes both files of a certificate, or neither. If one exists already, the error is fs.ErrExist.
func (f Folder) Write(base string, pair authority.Pair) (Files, error) {
	at := f.Files(base)
	if err := WriteNew(at.Key, pair.Key, 0o600); err != nil {
		return at, err
	}
	if err := WriteNew(at.Certificate, pair.Certificate, 0o644); err != nil {
		_ = os.Remove(at.Key) // made just now: a key without certificate is of no use
		return at, err
	}
	return at, nil
}

// WriteNew creates a file that must not exist yet. It removes the file again if the write fails.
func WriteNew(path string, b []byte, mode os.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return fmt.Errorf("write a file: %w", err)
	}
	_, err = f.Write(b)
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		_ = os.Remove(path) // the file is incomplete, and err has the cause
		return fmt.Errorf("write a file: %w", err)
	}
	return nil
}

// replace replaces an existing certificate and its key. A node that reads them meanwhile always finds complete files. Between the two renames
// the key does not match the certificate, and the node then keeps the pair that it has loaded.
func (f Folder) replace(base string, pair authority.Pair) (Files, error) {
	at := f.Files(base)
	key, err := writeReplacement(at.Key, pair.Key)
	if err != nil {
		return at, err
	}
	defer os.Remove(key) // only has an effect if the rename has not happened
	certificate, err := writeReplacement(at.Certificate, pair.Certificate)
	if err != nil {
		return at, err
	}
	defer os.Remove(certificate)
	if err := errors.Join(os.Rename(key, at.Key), os.Rename(certificate, at.Certificate)); err != nil {
		return at, fmt.Errorf("renew a certificate: %w", err)
	}
	return at, nil
}

// writeReplacement writes b to a temporary file in the folder of path, and returns its name. The new file gets the owner and the mode of path.
func writeReplacement(path string, b []byte) (name string, err error) {
	former, err := os.Stat(path)
	if err != nil {
		return "", fmt.Errorf("renew a certificate: %w", err)
	}
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".new-*")
	if err != nil {
		return "", fmt.Errorf("renew a certificate: %w", err)
	}
	_, err = f.Write(b)
	if owner, ok := former.Sys().(*syscall.Stat_t); ok && err == nil && (int(owner.Uid) != os.Getuid() || int(owner.Gid) != os.Getgid()) {
		err = f.Chown(int(owner.Uid), int(owner.Gid))
	}
	if err == nil {
		err = errors.Join(f.Chmod(former.Mode().Perm()), f.Sync())
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return "", fmt.Errorf("renew a certificate: %w", errors.Join(err, os.Remove(f.Name())))
	}
	return f.Name(), nil
}
