package mtls

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// signed is a certificate of a company's PKI.
type signed struct {
	*x509.Certificate
	key   *ecdsa.PrivateKey
	chain []byte // PEM: itself, and all above it
}

func (s *signed) pem() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Raw})
}

// sign makes an authority or, with a role, a member. by is nil for a root, key is nil for a new one.
func (w *world) sign(by *signed, name string, role Role, key *ecdsa.PrivateKey) *signed {
	w.t.Helper()
	if key == nil {
		key, _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	s := &signed{key: key, Certificate: &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour),
		NotAfter: time.Now().Add(time.Hour), BasicConstraintsValid: true, IsCA: role == ""}}
	if role != "" {
		u, _ := url.Parse(Identity{Cluster: "isp", Role: role, Name: name}.URI())
		s.URIs = []*url.URL{u}
	}
	if by == nil {
		by = s
	}
	der, err := x509.CreateCertificate(rand.Reader, s.Certificate, by.Certificate, key.Public(), by.key)
	if err == nil {
		s.Certificate, err = x509.ParseCertificate(der)
	}
	errtest.Must(w.t, err)
	s.chain = append(s.pem(), by.chain...)
	return s
}

// files writes those of a member that trusts ca.
func (w *world) files(s, ca *signed, relays ...*x509.Certificate) Config {
	name := s.Subject.CommonName
	key, _ := x509.MarshalPKCS8PrivateKey(s.key)
	c := Config{Certificate: w.Write(name+".pem", s.chain), Key: w.Write(name+".key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
		CA: w.Write(name+"-ca.pem", ca.pem()), Mode: Required}
	if len(relays) > 0 {
		c.Cluster, c.RelayAuthorities = "isp", func() []*x509.Certificate { return relays }
	}
	return c
}

func TestRelaysAuthorityMustNotLeadToTheClusters(t *testing.T) {
	w := newWorld(t)
	root := w.sign(nil, "root", "", nil)
	own, access := w.sign(root, "cluster", "", nil), w.sign(root, "access", "", nil)
	node := w.sign(own, "node", Node, nil)
	for name, tc := range map[string]struct {
		cluster, relays *signed
		refused         bool
	}{
		"two intermediates":           {own, access, false},
		"the same":                    {own, own, true},
		"below the cluster's":         {root, access, true},
		"renewed with its key":        {own, w.sign(nil, "renewed", "", own.key), true},
		"below the node's own issuer": {root, w.sign(own, "deep", "", nil), true},
	} {
		_, err := Load(w.files(node, tc.cluster, tc.relays.Certificate))
		if (err != nil) != tc.refused || err != nil && !strings.Contains(err.Error(), "own intermediate in cluster.tls.ca") {
			t.Errorf("%s: %v", name, err)
		}
	}

	// Neither file may change to such a pair while the node runs.
	files := w.files(node, own)
	relays, err := starttls.Load(starttls.Files{Certificate: files.Certificate, Key: files.Key, RequestorCA: w.Write("relays.pem", access.pem())}, nil, nil)
	errtest.Must(t, err)
	files.Cluster, files.RelayAuthorities = "isp", relays.RequestorAuthorities
	c, err := Load(files)
	errtest.Must(t, err)
	relays.CheckChangedAuthorities(c.CheckRelayAuthorities)
	w.Write("relays.pem", own.pem())
	w.Write("node-ca.pem", root.pem())
	if c.Reload() == nil || relays.Reload() == nil || !relays.RequestorAuthorities()[0].Equal(access.Certificate) {
		t.Error("a changed file was taken")
	}
}

func TestChainThroughRelaysAuthorityIsRefused(t *testing.T) {
	w := newWorld(t)
	root := w.sign(nil, "root", "", nil)
	between := w.sign(root, "in no file", "", nil)
	access := w.sign(between, "access", "", nil)
	node, err := Load(w.files(w.sign(root, "node", Node, nil), root, access.Certificate))
	errtest.Must(t, err)
	for by, want := range map[*signed]error{between: nil, access: ErrRole} {
		operator, err := Load(w.files(w.sign(by, "alice", Operator, nil), root))
		errtest.Must(t, err)
		for _, port := range []Port{GRPC, HTTP} {
			if _, err, _ := meet(t, node, operator, port); !errors.Is(err, want) {
				t.Errorf("%s, signed by %s: %v, want %v", port, by.Subject, err, want)
			}
		}
	}
}
