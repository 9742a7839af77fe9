package starttls

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"sync"
	"time"

	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// DefaultHandshakeTimeout is how long STARTTLS and the handshake may take.
const DefaultHandshakeTimeout = 10 * time.Second

// pollEvery is how often the files are looked at.
const pollEvery = 10 * time.Second

// Credentials is what a server shows and whom it believes. Handshakes take what is the newest when they begin; connections that have
// theirs behind them end only by a revocation. Any number of goroutines may use it. Make one with Load.
type Credentials struct {
	log     *slog.Logger
	metrics *Metrics
	files   Files
	store   *keyfile.Store
	accept  func([]*x509.Certificate) error // nil: all authorities of requestors are accepted
	revoked func(*x509.Certificate) error   // nil: only the CRL file revokes
	open    watched
	buffers sync.Pool // of *[]byte: for what Conns have sealed

	warnings, caWarnings certificate.EndWarnings
}

// Load reads the certificate files of the leasequery port. A certificate that has expired is told and taken: requestors will refuse it, and
// a node is of use in clear. A nil logger discards; nil metrics are counted for nobody.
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

// RequestorAuthorities returns the authorities whose certificates requestors must show now. The caller must not change them.
func (c *Credentials) RequestorAuthorities() []*x509.Certificate { return c.store.Current().CA }

// CheckChangedAuthorities makes a reload fail if accept returns an error for the authorities of requestors. Call it before Run and Reload.
func (c *Credentials) CheckChangedAuthorities(accept func([]*x509.Certificate) error) {
	c.accept = accept
}

func (c *Credentials) check(m *keyfile.Material) error {
	if c.accept == nil {
		return nil
	}
	return c.accept(m.CA)
}

// showEnds sets the metrics of when the leasequery port's certificates end.
func (c *Credentials) showEnds() {
	m := c.store.Current()
	c.metrics.notAfter.Set(float64(m.NotAfter.Unix()))
	c.metrics.caNotAfter.Set(float64(m.CANotAfter.Unix()))
}

// Run looks at the leasequery port's certificate files every few seconds and takes what has changed, until ctx ends; it returns nil then.
// What cannot be used is logged and counted once, and the former files go on being used. The log also says when the certificates end soon.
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

// look takes the leasequery port's certificate files if they have changed, and says so.
func (c *Credentials) look() {
	changed, err := c.reload()
	switch {
	case err != nil && changed:
		c.log.Error("cannot load changed TLS files; using the previous ones", "error", err)
	case changed:
		c.log.Info("loaded changed TLS files", "not_after", c.store.Current().NotAfter)
	}
}

// Reload takes the leasequery port's certificate files if they have changed. When the new ones cannot be used the former go on being used,
// and the error says why.
func (c *Credentials) Reload() error {
	_, err := c.reload()
	return err
}

// reload is Reload, and reports whether the files are others than when they were last read, which it counts.
func (c *Credentials) reload() (changed bool, err error) {
	changed, err = c.store.Reload()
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

// config is what one TLS handshake goes by. verify gets the names in the requestor's verified certificate; its error ends the handshake.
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
		return verify(Names(s.PeerCertificates[0]))
	}
	return config
}
