package config

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// Certificates returns a warning for each configured certificate that has expired, is not valid yet or expires soon. The configuration must
// already be validated.
func (c *Config) Certificates(now time.Time) []Problem {
	var out []Problem
	if c.TLS.Mode == TLSOptional || c.TLS.Mode == TLSRequired {
		out = append(validityWarnings("tls.certificate", c.TLS.Certificate, now), validityWarnings("tls.requestor_ca", c.TLS.RequestorCA, now)...)
	}
	if t := c.Cluster.TLS; t.Mode.TakesTLS() {
		out = append(append(out, validityWarnings("cluster.tls.certificate", t.Certificate, now)...), validityWarnings("cluster.tls.ca", t.CA, now)...)
	}
	return out
}

// Certificates returns warnings about the validity periods of the agent's certificates, as Config.Certificates does for a node. It skips files
// that do not exist on this machine.
func (f *Feeder) Certificates(now time.Time) (out []Problem) {
	f.forEachFile(func(key, path string, kind fileKind) {
		if kind == fileCertificate || kind == fileCA {
			out = append(out, validityWarnings(key, path, now)...)
		}
	})
	return out
}

// validityWarnings returns a warning for each certificate in a PEM file that is not valid or expires soon. Other checks report a file that cannot be
// read.
func validityWarnings(key, path string, now time.Time) (out []Problem) {
	list, _ := keyfile.ReadCertificates(path)
	const day = "2006-01-02 15:04 MST"
	for _, c := range list {
		what := ""
		switch left := c.NotAfter.Sub(now); {
		case left <= 0:
			what = "has expired, on " + c.NotAfter.UTC().Format(day) + ": nobody accepts it"
		case now.Before(c.NotBefore):
			what = "is not valid yet, but from " + c.NotBefore.UTC().Format(day) + " on: is this machine's clock right?"
		case certificate.Stage(certificate.Lifetime(c), left) != certificate.Far:
			what = fmt.Sprintf("expires in %s, on %s", binding.FormatCount(int(left.Hours()/24), "day", "days"), c.NotAfter.UTC().Format(day))
		default:
			continue
		}
		out = append(out, Problem{Key: key, Text: fmt.Sprintf("the certificate of %q in %s %s", c.Subject.CommonName, path, what)})
	}
	return out
}

// Unreadable reads the configured certificate, key and password files, and returns a problem for each file that the agent would reject. It
// skips files that do not exist on this machine, or that this user may not read. The configuration must already be validated.
func (f *Feeder) Unreadable() (out []Problem) {
	var certificateFile string // the certificate that belongs to the next key
	f.forEachFile(func(key, path string, kind fileKind) {
		var err error
		switch kind {
		case filePassword:
			_, err = keyfile.ReadPassword(path)
		case fileCA:
			_, err = keyfile.ReadCertificates(path)
		case fileCertificate:
			if _, err = keyfile.ReadCertificates(path); err == nil {
				certificateFile = path
			}
		case fileKey:
			_, _, err = keyfile.ReadKeyPair(certificateFile, path)
			certificateFile = ""
		}
		if _, unopened := errors.AsType[*fs.PathError](err); err != nil && !unopened {
			out = append(out, Problem{Key: key, Text: err.Error()})
		}
	})
	return out
}
