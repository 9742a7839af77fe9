// Package catest provides a certificate authority for tests, and a temporary folder for the certificates that the authority signs.
package catest

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// Folder is a temporary folder with the certificate of an authority.
type Folder struct {
	CA  string // the path of the authority's certificate, ca.pem
	PEM []byte // the authority's certificate

	tb     testing.TB
	signer *authority.Authority
	dir    string
}

// New creates an authority that is valid for 1000 hours, and writes its certificate into a new folder.
func New(tb testing.TB) *Folder {
	tb.Helper()
	signer, pair, err := authority.New("cluster", 1000*time.Hour)
	errtest.Must(tb, err)
	f := &Folder{PEM: pair.Certificate, tb: tb, signer: signer, dir: tb.TempDir()}
	f.CA = f.Write("ca.pem", f.PEM)
	return f
}

// Write creates or replaces a file in the folder, and returns its path.
func (f *Folder) Write(name string, content []byte) string {
	f.tb.Helper()
	path := filepath.Join(f.dir, name)
	errtest.Must(f.tb, os.WriteFile(path, content, 0o600))
	return path
}

// Issue signs a certificate for a member of a cluster, writes it to FILE.pem and its key to FILE.key, and returns both paths.
func (f *Folder) Issue(file string, valid time.Duration, names ...string) (certificate, key string) {
	f.tb.Helper()
	pair, err := f.signer.Issue(authority.Order{Usage: authority.Member, Names: names, Valid: valid})
	errtest.Must(f.tb, err)
	return f.Write(file+".pem", pair.Certificate), f.Write(file+".key", pair.Key)
}
