package keyfile

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/internal/certificate"
)

var (
	// ErrExpired says that a new certificate has ended already.
	ErrExpired = errors.New("the certificate has expired")
	// ErrEarly says that a new certificate has not begun yet.
	ErrEarly = errors.New("the certificate is not valid yet")
)

// Files is where one side of TLS comes from. All are PEM.
type Files struct {
	Certificate string             // the certificate to show, then what leads from it to its root
	Key         string             // its private key
	CA          string             // the authorities whose certificates the other side must show
	CRL         string             // revocation lists of those authorities, see ReadCRLs; empty: none
	Usages      []x509.ExtKeyUsage // what the certificate must be good for

	// Check returns why files that can be read are of no use together, and names the file; nil: they always are.
	Check func(*Material) error
}

// Material is what Files hold, ready for use. It does not change.
type Material struct {
	Certificate tls.Certificate
	Chain       []*x509.Certificate // of Certificate, parsed
	CA          []*x509.Certificate // the authorities
	Authorities *x509.CertPool      // the same, for crypto/x509
	CRLs        certificate.CRLs    // what the authorities have revoked
	NotBefore   time.Time           // when all of the shown certificates have begun
	NotAfter    time.Time           // when the first of the shown certificates ends
	CANotAfter  time.Time           // when the first of the authorities ends
}

// equal reports whether both have the same certificates, and so the same key, and the same are revoked.
func (m *Material) equal(other *Material) bool {
	return slices.EqualFunc(m.Chain, other.Chain, (*x509.Certificate).Equal) && slices.EqualFunc(m.CA, other.CA, (*x509.Certificate).Equal) &&
		m.CRLs.Equal(other.CRLs)
}

// read reads and checks the files. Its errors name the file.
func (f *Files) read() (*Material, error) {
	pair, chain, err := ReadPair(f.Certificate, f.Key)
	if err != nil {
		return nil, err
	}
	for _, u := range f.Usages {
		if !certificate.UsableFor(chain[0], u) {
			return nil, fmt.Errorf("TLS: %s: the certificate is not for %s (extended key usage)", f.Certificate, usageName(u))
		}
	}
	ca, err := ReadAuthorities(f.CA)
	if err != nil {
		return nil, err
	}
	m := &Material{Certificate: pair, Chain: chain, CA: ca, Authorities: certificate.Pool(ca),
		NotBefore: certificate.LastBegin(chain), NotAfter: certificate.FirstEnd(chain), CANotAfter: certificate.FirstEnd(ca)}
	if f.CRL != "" {
		lists, err := ReadCRLs(f.CRL)
		if err != nil {
			return nil, fmt.Errorf("TLS: %w", err)
		}
		if m.CRLs, err = certificate.NewCRLs(lists, slices.Concat(ca, chain[1:])); err != nil {
			return nil, fmt.Errorf("TLS: %s: %w in %s", f.CRL, err, f.CA)
		}
	}
	if f.Check != nil {
		if err := f.Check(m); err != nil {
			return nil, fmt.Errorf("TLS: %w", err)
		}
	}
	return m, nil
}

func usageName(u x509.ExtKeyUsage) string {
	if u == x509.ExtKeyUsageClientAuth {
		return "clients"
	}
	return "servers"
}

// Store keeps the newest material that can be used. Any number of goroutines may use it. Make one with Open.
type Store struct {
	files   Files
	current atomic.Pointer[Material]

	mu      sync.Mutex
	refused string // why the files could not be used when they were last read; guarded by mu
}

// Open reads the files. It takes a certificate that has expired: the caller says so and goes on, for a server is of use without.
func Open(files Files) (*Store, error) {
	s := &Store{files: files}
	m, err := files.read()
	if err != nil {
		return nil, err
	}
	s.current.Store(m)
	return s, nil
}

// Current returns what further handshakes use.
func (s *Store) Current() *Material { return s.current.Load() }

// Reload reads the files and takes them if they have changed. When the new ones cannot be used, the former ones stay and the error says
// why. changed reports whether the result is another than the last time, so that the caller logs and counts each result once.
func (s *Store) Reload() (changed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, err := s.usable()
	if err != nil {
		changed, s.refused = err.Error() != s.refused, err.Error()
		return changed, err
	}
	changed, s.refused = s.refused != "" || !m.equal(s.current.Load()), ""
	if changed {
		s.current.Store(m)
	}
	return changed, nil
}

// usable reads the files. A certificate that has expired, or has not begun, does not take the place of one that is valid.
func (s *Store) usable() (*Material, error) {
	m, err := s.files.read()
	if err != nil {
		return nil, err
	}
	t, former := time.Now(), s.current.Load()
	switch {
	case !t.Before(m.NotAfter) && t.Before(former.NotAfter):
		return nil, fmt.Errorf("TLS: %s: %w", s.files.Certificate, ErrExpired)
	case t.Before(m.NotBefore) && !t.Before(former.NotBefore) && t.Before(former.NotAfter):
		return nil, fmt.Errorf("TLS: %s: %w until %v", s.files.Certificate, ErrEarly, m.NotBefore)
	}
	return m, nil
}
