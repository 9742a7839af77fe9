package starttls

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"sync"
	"time"

	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/chore"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// DefaultHandshakeTimeout is how long STARTTLS and the handshake may take.
const DefaultHandshakeTimeout = 10 * time.Second

// pollEvery is how often Run checks the files for changes.
const pollEvery = 10 * time.Second

// Credentials holds the server's certificate and key, and the CAs that verify requestors. Each handshake uses the most recently loaded
// files. A reload affects an established connection only if the new files revoke the requestor's certificate. Use Load to create a
// Credentials value. It is safe for concurrent use.
type Credentials struct {
	log     *slog.Logger
	metrics *Metrics
	files   Files
	store   *keyfile.Store
	accept  func([]*x509.Certificate) error // nil: all authorities of requestors are accepted
	revoked func(*x509.Certificate) error   // nil: only the CRL file revokes
	open    watched
	buffers sync.Pool // of *[]byte: the buffers for the encrypted data of Conns

	warnings, caWarnings certificate.EndWarnings
}

// Load reads the certificate files of the leasequery port. If the certificate has expired, Load logs this but returns no error. Requestors
// will refuse the certificate, but the node can still answer without TLS. The arguments log and metrics may be nil.
func Load(files Files, log *slog.Logger, metrics *Metrics) (*Credentials, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if metrics == nil {
		metrics = NewMetrics(nil)
	}
	c := &Credentials{log: log, metrics: metrics, files: files}
	var err error
	if c.store, err = files.open(c.check); err != nil {
		return nil, err
	}
	c.showEnds()
	c.warnOfEnds(time.Now())
	return c, nil
}

// RequestorAuthorities returns the current CA certificates that verify requestors. The caller must not modify them.
func (c *Credentials) RequestorAuthorities() []*x509.Certificate { return c.store.Current().CA }

// CheckChangedAuthorities sets a callback that validates the requestors' CA certificates at each reload. If the callback returns an error,
// the reload fails. Call CheckChangedAuthorities before Run and Reload.
func (c *Credentials) CheckChangedAuthorities(accept func([]*x509.Certificate) error) {
	c.accept = accept
}

func (c *Credentials) check(m *keyfile.Material) error {
	if c.accept == nil {
		return nil
	}
	return c.accept(m.CA)
}

// showEnds updates the metrics with the expiry times of the certificates.
func (c *Credentials) showEnds() {
	m := c.store.Current()
	c.metrics.notAfter.Set(float64(m.NotAfter.Unix()))
	c.metrics.caNotAfter.Set(float64(m.CANotAfter.Unix()))
}

// Run checks the certificate files every 10 seconds and reloads them if they have changed. It returns nil when ctx ends. If the new files
// are invalid, Run logs and counts the error once, and the previous files stay in use. Run also logs a warning when a certificate will
// expire soon.
func (c *Credentials) Run(ctx context.Context) error {
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			c.look()
			c.warnOfEnds(time.Now())
		case <-ctx.Done():
			return nil
		}
	}
}

// look reloads the certificate files if they have changed, and logs the result.
func (c *Credentials) look() {
	changed, err := c.reload()
	switch {
	case err != nil && changed:
		c.log.Error("cannot load changed TLS files; using the previous ones", "error", err)
	case changed:
		c.log.Info("loaded changed TLS files", "not_after", c.store.Current().NotAfter)
	}
}

// Reload loads the certificate files again if they have changed. If the new files are invalid, it returns an error, and the previous files
// stay in use.
func (c *Credentials) Reload() error {
	_, err := c.reload()
	return err
}

// reload is like Reload, and also reports whether the files have changed since they were last read. It counts each change in the metrics.
func (c *Credentials) reload() (changed bool, err error) {
	changed, err = c.store.Reload()
	chore.Note(c.log, "load the TLS files for relays", err)
	switch {
	case !changed:
	case err != nil:
		c.metrics.reloads.WithLabelValues("failed").Inc()
	default:
		c.metrics.reloads.WithLabelValues("ok").Inc()
		c.EndRevoked()
		c.showEnds()
	}
	return changed, err
}

// config returns the configuration for one TLS handshake. verify is called with the names in the requestor's verified certificate; its
// error fails the handshake.
func (c *Credentials) config(verify func(names []string) error) *tls.Config {
	m := c.store.Current()
	config := profile()
	config.Certificates = []tls.Certificate{m.Certificate}
	config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, m.Authorities
	config.VerifyConnection = func(s tls.ConnectionState) error {
		if err := certificate.Strong(s.VerifiedChains); err != nil {
			return err
		}
		if err := c.checkRevoked(s.PeerCertificates); err != nil {
			return err
		}
		return verify(certificate.Names(s.PeerCertificates[0]))
	}
	return config
}
