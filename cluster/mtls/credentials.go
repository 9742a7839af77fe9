package mtls

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/chore"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// pollEvery is how often Run checks the files for changes.
const pollEvery = 10 * time.Second

// Config holds the TLS settings of a node, a feeder or an operator: the files with its certificate and key, and with the
// certificate authorities that it trusts.
type Config struct {
	Certificate string       // path of a PEM file with the local certificate, followed by its intermediate certificates
	Key         string       // path of a PEM file with the private key
	CA          string       // path of a PEM file with the cluster's authorities: both the old and the new one during a rotation
	CRL         string       // path of a file with the authorities' revocation lists, in PEM or DER; optional
	Cluster     string       // on a node: the cluster's name; a client leaves this field empty, and uses the name in its certificate
	Mode        Mode         // a node's TLS mode; feeders and operators always use Required
	Grants      []Grant      // on a node: the roles for peers whose certificates contain no role
	Logger      *slog.Logger // nil discards the log
	Metrics     *Metrics     // nil: no metrics are exported

	// RelayAuthorities returns the authorities that the node currently trusts for relays' certificates. The cluster's ports reject
	// certificates from these authorities. Loading TLS files fails if the files would make such certificates valid on the cluster's
	// ports. RelayAuthorities may be nil.
	RelayAuthorities func() []*x509.Certificate

	// Revoked returns an error if a peer's certificate is revoked; see also Credentials.EndRevoked. If Revoked is nil, only the CRL
	// file is checked.
	Revoked func(peer *x509.Certificate, role Role) error

	// Refused is called for each incoming connection that is refused during the handshake. It may be nil.
	Refused func(port Port, peer net.Addr, why error)
}

// Credentials holds the local certificate, the trusted authorities and the TLS mode for connections on the cluster's ports.
// Create it with Load. It is safe for concurrent use.
type Credentials struct {
	begun     time.Time
	told      func(port Port, peer net.Addr, why error) // Config.Refused; may be nil
	relays    func() []*x509.Certificate
	revoked   func(*x509.Certificate, Role) error // may be nil
	store     *keyfile.Store
	rules     atomic.Pointer[rules]
	log       *slog.Logger
	metrics   *Metrics
	refused   refusals
	warnings  certificate.EndWarnings
	fallbacks fallbacks
	open      openConns

	revocations atomic.Uint64 // see RevocationChanges
	dialled     dialled
}

// rules are the parts that a reload of the configuration may change.
type rules struct {
	mode    Mode
	cluster string
	grants  []Grant
}

// Load reads the TLS files named in cfg. An expired certificate is logged but is no error: other nodes refuse the certificate,
// but this node can still answer relays.
func Load(cfg Config) (*Credentials, error) {
	usages := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if cfg.Cluster != "" {
		usages = append(usages, x509.ExtKeyUsageServerAuth)
	}
	c := &Credentials{begun: time.Now(), log: cfg.Logger, metrics: cfg.Metrics, told: cfg.Refused, revoked: cfg.Revoked, open: newOpenConns()}
	c.relays = cfg.RelayAuthorities
	if c.relays == nil {
		c.relays = func() []*x509.Certificate { return nil }
	}
	c.rules.Store(&rules{mode: cfg.Mode, cluster: cfg.Cluster, grants: cfg.Grants})
	files := keyfile.Files{Certificate: cfg.Certificate, Key: cfg.Key, CA: cfg.CA, CRL: cfg.CRL, Usages: usages}
	if cfg.Cluster != "" {
		files.Check = func(m *keyfile.Material) error {
			if err := c.checkOwn(m); err != nil {
				return fmt.Errorf("%s: %w", cfg.Certificate, err)
			}
			return checkSeparate(m, c.relays())
		}
	}
	var err error
	c.store, err = keyfile.Open(files)
	if err != nil {
		return nil, err
	}
	if c.log == nil {
		c.log = slog.New(slog.DiscardHandler)
	}
	if c.metrics == nil {
		c.metrics = NewMetrics(nil)
	}
	if cfg.Cluster == "" {
		own, _, err := identify(c.store.Current().Certificate.Leaf, "", nil)
		if err != nil {
			return nil, fmt.Errorf("TLS: %s: %w", cfg.Certificate, err)
		}
		c.rules.Store(&rules{mode: cfg.Mode, cluster: own.Cluster, grants: cfg.Grants})
	}
	c.metrics.show(c)
	c.warnOfEnd(time.Now())
	return c, nil
}

// Mode returns the current TLS mode, which decides whether the node accepts TLS, clear text or both.
func (c *Credentials) Mode() Mode { return c.rules.Load().mode }

// Own returns the identity in the local certificate. If the certificate has no role in this cluster, the error wraps ErrRole.
func (c *Credentials) Own() (Identity, error) {
	r := c.rules.Load()
	i, ok, err := identify(c.store.Current().Certificate.Leaf, r.cluster, r.grants)
	if err == nil && !ok {
		err = fmt.Errorf("%w: the certificate names none", ErrRole)
	}
	return i, err
}

// Strict returns credentials that use the same certificates, but always require TLS, whatever the mode of c is.
func (c *Credentials) Strict() *Credentials {
	r := *c.rules.Load()
	r.mode = Required
	strict := &Credentials{store: c.store, relays: c.relays, revoked: c.revoked, log: c.log, metrics: c.metrics, open: newOpenConns()}
	strict.rules.Store(&r)
	return strict
}

// Reconfigure changes the TLS mode and the role assignments (see Grant) at run time. If the new settings do not allow some open
// connections, Run then closes those connections one at a time.
func (c *Credentials) Reconfigure(mode Mode, grants []Grant) {
	r := *c.rules.Load()
	r.mode, r.grants = mode, grants
	c.rules.Store(&r)
	c.EndRevoked() // a grant may give a role for which the name is revoked
	c.open.recheck()
}

// Run reloads the TLS files when they change, and closes connections that are no longer allowed. It returns nil when ctx ends.
func (c *Credentials) Run(ctx context.Context) error {
	tick := time.NewTicker(pollEvery)
	defer tick.Stop()
	relays := c.relays()
	for {
		select {
		case <-tick.C:
			if changed, err := c.reload(); changed && err != nil {
				c.log.Error("cannot load the changed TLS files of the cluster; using the previous ones", "error", err)
			} else if changed {
				c.log.Info("loaded the changed TLS files of the cluster", "not_after", c.NotAfter())
			}
			if now := c.relays(); !slices.Equal(now, relays) {
				relays = now
				c.open.recheck()
			}
			c.warnOfEnd(time.Now())
			c.open.countClear(c)
		case <-c.open.changed():
			c.open.endUnfit(ctx, c)
		case <-ctx.Done():
			return nil
		}
	}
}

// Reload reads the TLS files again if they have changed. If the new files cannot be used, it returns an error and keeps the
// previous certificates.
func (c *Credentials) Reload() error {
	_, err := c.reload()
	return err
}

func (c *Credentials) reload() (changed bool, err error) {
	if changed, err = c.store.Reload(); changed && err == nil {
		c.metrics.show(c)
		c.EndRevoked()
		c.open.recheck()
	}
	chore.Note(c.log, "load the TLS files of the cluster", err)
	return changed, err
}
