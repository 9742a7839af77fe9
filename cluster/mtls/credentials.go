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
	"github.com/leasehold/leasehold/internal/keyfile"
)

// pollEvery is how often the files are looked at.
const pollEvery = 10 * time.Second

// Config says what a node, a feeder or an operator shows and whom it believes.
type Config struct {
	Certificate string       // PEM file: the own certificate, then what leads from it to its root
	Key         string       // PEM file: its key
	CA          string       // PEM file: the authorities of the cluster; two side by side while one takes the place of the other
	CRL         string       // file of their revocation lists, in PEM or DER; empty: none
	Cluster     string       // of a node: the cluster's name; empty for who only connects to nodes, and has it in the certificate
	Mode        Mode         // of a node; a feeder and an operator always use TLS: Required
	Grants      []Grant      // of a node: roles of certificates that name none
	Logger      *slog.Logger // nil discards
	Metrics     *Metrics     // nil are counted for nobody

	// RelayAuthorities returns the authorities of relays' certificates that a node uses now. No certificate of theirs is accepted on the
	// cluster's ports, and files that would make one valid are refused. nil: there are none.
	RelayAuthorities func() []*x509.Certificate

	// Revoked returns why a peer's certificate is revoked, or nil; see also Credentials.EndRevoked. nil: only CRL revokes.
	Revoked func(peer *x509.Certificate, role Role) error

	// Refused is called with each connection that is refused before anything can be asked over it; nil: nobody is told.
	Refused func(port Port, peer net.Addr, why error)
}

// Credentials is the own side of every connection on the cluster's ports. Any number of goroutines may use it. Make one with Load.
type Credentials struct {
	begun     time.Time
	told      func(port Port, peer net.Addr, why error) // of refused connections; nil: nobody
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
}

// rules are the parts that a reload of the configuration may change.
type rules struct {
	mode    Mode
	cluster string
	grants  []Grant
}

// Load reads the files of the cluster's own TLS. A certificate that has expired is reported in the log and taken: other
// nodes refuse it, and relays can still be answered.
func Load(cfg Config) (*Credentials, error) {
	usages := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if cfg.Cluster != "" {
		usages = append(usages, x509.ExtKeyUsageServerAuth)
	}
	c := &Credentials{begun: time.Now(), log: cfg.Logger, metrics: cfg.Metrics, told: cfg.Refused, revoked: cfg.Revoked, open: newOpenConns()}
	if c.relays = cfg.RelayAuthorities; c.relays == nil {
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
	if c.store, err = keyfile.Open(files); err != nil {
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

// Mode returns what the node accepts now: TLS, clear text or both.
func (c *Credentials) Mode() Mode { return c.rules.Load().mode }

// Own returns who the own certificate says that this side is. An error wraps ErrRole.
func (c *Credentials) Own() (Identity, error) {
	r := c.rules.Load()
	i, ok, err := identify(c.store.Current().Certificate.Leaf, r.cluster, r.grants)
	if err == nil && !ok {
		err = fmt.Errorf("%w: the certificate names none", ErrRole)
	}
	return i, err
}

// Strict returns the same credentials for connections with TLS alone, whatever the mode is.
func (c *Credentials) Strict() *Credentials {
	r := *c.rules.Load()
	r.mode = Required
	strict := &Credentials{store: c.store, relays: c.relays, revoked: c.revoked, log: c.log, metrics: c.metrics, open: newOpenConns()}
	strict.rules.Store(&r)
	return strict
}

// Reconfigure changes the mode of TLS and the grants of roles while connections are open. Those that no longer pass end, one
// after the other.
func (c *Credentials) Reconfigure(mode Mode, grants []Grant) {
	r := *c.rules.Load()
	r.mode, r.grants = mode, grants
	c.rules.Store(&r)
	c.EndRevoked() // a grant may give a role for which the name is revoked
	c.open.recheck()
}

// Run reads the files of certificates again when they have changed, and ends connections that no longer pass, until ctx
// ends; it returns nil then.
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

// Reload reads the files of certificates again if they have changed. When the new ones cannot be used, the former ones stay
// and the error says why.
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
	return changed, err
}
