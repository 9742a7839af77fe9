package config

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/leasehold/leasehold/internal/keyfile"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// TLSMode selects whether requestors may, or must, use TLS on the leasequery port.
type TLSMode string

// The modes of TLS (RFC 7653 9.1).
const (
	TLSOff      TLSMode = "off"      // STARTTLS is refused with TLSConnectionRefused
	TLSOptional TLSMode = "optional" // connections without TLS are also served
	TLSRequired TLSMode = "required" // a connection that does not begin with STARTTLS is closed
)

// TLS configures STARTTLS on the TCP leasequery port (RFC 7653 9.1, RFC 9325). Both the node and the requestor present a certificate.
type TLS struct {
	Mode        TLSMode `yaml:"mode"`
	Certificate string  `yaml:"certificate" file:"certificate"` // PEM file with the node's certificate and its chain
	Key         string  `yaml:"key" file:"key"`                 // PEM file with the certificate's private key
	RequestorCA string  `yaml:"requestor_ca" file:"ca"`         // PEM file with the authorities that issue the requestors' certificates
	CRL         string  `yaml:"crl" file:"read"`                // file with the revocation lists of the authorities in RequestorCA

	HandshakeTimeout time.Duration `yaml:"handshake_timeout" range:">0,5m"`
	// MaxStrangers limits the connections from unknown addresses that have not finished their TLS handshake. An address is unknown if no Requestor
	// entry lists it.
	MaxStrangers int `yaml:"max_strangers" range:"0,1000000" zero:"none"`
}

// checkTLS checks the mode of STARTTLS, and loads its files unless the mode is off.
func (c *checker) checkTLS(cfg *Config) {
	t := &cfg.TLS
	switch t.Mode {
	case TLSOff, TLSOptional, TLSRequired:
	default:
		c.errorf("tls.mode", "%q, want off, optional or required", t.Mode)
	}
	if t.Mode != TLSOptional && t.Mode != TLSRequired {
		return
	}
	before := len(c.errors)
	c.checkTLSFile("tls.certificate", t.Certificate)
	c.checkTLSFile("tls.key", t.Key)
	c.checkTLSFile("tls.requestor_ca", t.RequestorCA)
	c.checkCRL("tls.crl", t.CRL)
	if len(c.errors) > before {
		return
	}
	if _, err := starttls.Load(t.Files(), nil, nil); err != nil {
		c.errorf("tls", "%v", err)
	}
}

// Files returns the configured files in the form that package starttls takes.
func (t *TLS) Files() starttls.Files {
	return starttls.Files{Certificate: t.Certificate, Key: t.Key, RequestorCA: t.RequestorCA, CRL: t.CRL}
}

// checkCRL checks a file of revocation lists, which is optional.
func (c *checker) checkCRL(key, path string) {
	if path == "" {
		return
	}
	lists, err := keyfile.ReadCRLs(path)
	if err != nil {
		c.errorf(key, "%v", err)
	}
	for _, l := range lists {
		if !l.NextUpdate.IsZero() && time.Now().After(l.NextUpdate) {
			c.warnf(key, "the CRL of %q was to be replaced on %s; it still counts, but lacks later revocations", l.Issuer, l.NextUpdate.Format(time.DateOnly))
		}
	}
}

// checkTLSFile checks that a file which STARTTLS needs is configured and exists.
func (c *checker) checkTLSFile(key, path string) {
	if path == "" {
		c.errorf(key, "is needed for tls.mode optional and required: a PEM file; `leasehold tls` makes them")
		return
	}
	info, err := os.Stat(path)
	var why *fs.PathError
	switch {
	case errors.As(err, &why):
		c.errorf(key, "%s: %v", path, why.Err)
	case err != nil:
		c.errorf(key, "%s: %v", path, err)
	case !info.Mode().IsRegular():
		c.errorf(key, "%s is not a file", path)
	case key == "tls.key" && info.Mode().Perm()&0o007 != 0:
		c.warnf(key, "%s can be read by all users (%v)", path, info.Mode().Perm())
	}
}
