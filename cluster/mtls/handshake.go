package mtls

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// serverConfig is what one handshake goes by in which this side is the server. A peer without certificate passes over HTTP alone.
func (c *Credentials) serverConfig(port Port) *tls.Config {
	m := c.store.Current()
	config := c.profile(port, m)
	config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, m.Authorities
	switch {
	case port == HTTP:
		config.ClientAuth = tls.VerifyClientCertIfGiven
	case !valid(m):
		config.ClientAuth = tls.RequireAnyClientCert // identifyPeer checks the chain
	}
	config.VerifyConnection = func(s tls.ConnectionState) error { return c.checkRevoked(s.PeerCertificates) } // here, so that the peer gets an alert
	return config
}

// clientConfig is what one handshake goes by in which this side dials a node. A node is known by authority, cluster and role. One whose
// certificate names no role must bear the host that was dialled, as anywhere else.
func (c *Credentials) clientConfig(port Port, addr string) *tls.Config {
	m := c.store.Current()
	config := c.profile(port, m)
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &m.Certificate, nil // also where the server names other authorities: its refusal then says what is wrong
	}
	config.InsecureSkipVerify = true // VerifyConnection checks the chain and, instead of the host name, the role
	config.VerifyConnection = func(s tls.ConnectionState) error {
		if err := c.checkNode(m, s, addr); err != nil {
			return fmt.Errorf("%w: %w", errPeer, err)
		}
		return nil
	}
	return config
}

// checkNode returns why the peer that was dialled as addr is no node of this cluster.
func (c *Credentials) checkNode(m *keyfile.Material, s tls.ConnectionState, addr string) error {
	chains, err := c.verifyPeer(m, s.PeerCertificates, x509.ExtKeyUsageServerAuth)
	if err != nil {
		return err
	}
	if err := c.checkChains(chains); err != nil {
		return err
	}
	err = c.checkRevoked(s.PeerCertificates)
	c.dialled.noteChain(addr, s.PeerCertificates, err != nil)
	if err != nil {
		return err
	}
	r := c.rules.Load()
	switch i, ok, err := identify(s.PeerCertificates[0], r.cluster, r.grants); {
	case err != nil:
		return err
	case !ok:
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			return fmt.Errorf("address %q: %w", addr, err)
		}
		return s.PeerCertificates[0].VerifyHostname(host)
	case i.Role != Node:
		return fmt.Errorf("%w: %s answers where a node should", ErrRole, i)
	}
	return nil
}

// profile is what both sides of TLS have in common. Session tickets would go on trusting an authority that has been taken
// away.
func (c *Credentials) profile(port Port, m *keyfile.Material) *tls.Config {
	config := &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
		Certificates: []tls.Certificate{m.Certificate},
	}
	if port == GRPC {
		config.NextProtos = []string{"h2"} // gRPC's clients and servers insist on it
	}
	return config
}

// valid reports whether the own certificate has begun and has not expired, by this machine's clock.
func valid(m *keyfile.Material) bool {
	now := time.Now()
	return !now.Before(m.NotBefore) && now.Before(m.NotAfter)
}

// verifyPeer checks a peer's chain. A node whose own certificate is not valid now takes that of another node although that is not valid
// either. So a cluster keeps its leader when nobody has renewed the certificates, and has one again when a power cut has set all clocks back by
// years. In the second case the time service gets a while to set them: a leader that begins with the right time knows how long the outage was.
func (c *Credentials) verifyPeer(m *keyfile.Material, chain []*x509.Certificate, usage x509.ExtKeyUsage) ([][]*x509.Certificate, error) {
	chains, err := verify(chain, m.Authorities, usage, time.Now())
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); !ok || invalid.Reason != x509.Expired || valid(m) {
		return chains, err
	}
	r := c.rules.Load()
	if i, ok, _ := identify(chain[0], r.cluster, r.grants); !ok || i.Role != Node {
		return nil, err
	}
	if time.Now().Before(m.NotBefore) && time.Since(c.begun) < clockSetWithin {
		return nil, err
	}
	return verifySometime(chain, m.Authorities, usage)
}

// clockSetWithin is how long nodes wait for a time service to set their clocks, after they have started.
const clockSetWithin = 2 * time.Minute

// verifySometime checks a peer's chain at the end of its time, and at its beginning: the authority's certificate may be valid at only one of them.
func verifySometime(chain []*x509.Certificate, authorities *x509.CertPool, usage x509.ExtKeyUsage) ([][]*x509.Certificate, error) {
	chains, err := verify(chain, authorities, usage, certificate.FirstEnd(chain).Add(-time.Second))
	if err != nil {
		chains, err = verify(chain, authorities, usage, certificate.LastBegin(chain))
	}
	return chains, err
}

// verify checks a peer's chain as crypto/tls does.
func verify(chain []*x509.Certificate, authorities *x509.CertPool, usage x509.ExtKeyUsage, now time.Time) ([][]*x509.Certificate, error) {
	if len(chain) == 0 {
		return nil, errors.New("the peer shows no certificate")
	}
	between := x509.NewCertPool()
	for _, c := range chain[1:] {
		between.AddCert(c)
	}
	return chain[0].Verify(x509.VerifyOptions{Roots: authorities, Intermediates: between, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage}})
}
