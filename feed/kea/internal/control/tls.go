package control

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"sync"

	"github.com/leasehold/leasehold/internal/keyfile"
)

// TLSFiles has the client's TLS files. They are read for each connection, so that renewed certificates are used without a restart. While they are
// invalid, for example during a write, the last valid contents are used.
type TLSFiles struct {
	Config ControlConfig

	mu   sync.Mutex
	last *tls.Config
}

// Load makes the configuration of a connection to Kea at host.
func (i *TLSFiles) Load(host string) (*tls.Config, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	fresh, err := i.read()
	switch {
	case err == nil:
		i.last = fresh
	case i.last == nil:
		return nil, err
	default:
		i.Config.Logger.Warn("cannot load TLS files for Kea; using the previous ones", "error", err)
	}
	c := i.last.Clone()
	c.ServerName = cmp.Or(i.Config.ServerName, host)
	return c, nil
}

func (i *TLSFiles) read() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if i.Config.CA != "" {
		authorities, err := ReadAuthorities(i.Config.CA)
		if err != nil {
			return nil, fmt.Errorf("TLS: CA: %w", err)
		}
		c.RootCAs = authorities
	}
	if i.Config.Certificate != "" {
		pair, _, err := keyfile.ReadKeyPair(i.Config.Certificate, i.Config.Key)
		if err != nil {
			return nil, fmt.Errorf("TLS: certificate: %w", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// ReadAuthorities reads the CA certificates of a PEM file. There must be at least one.
func ReadAuthorities(file string) (*x509.CertPool, error) {
	list, err := keyfile.ReadCertificates(file)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, c := range list {
		pool.AddCert(c)
	}
	return pool, nil
}
