package config

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// lasting writes a certificate that is valid from and until so many days from now.
func lasting(t *testing.T, dir, name string, now time.Time, from, until int) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	errtest.Must(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: now.AddDate(0, 0, from), NotAfter: now.AddDate(0, 0, until).Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	errtest.Must(t, err)
	path := filepath.Join(dir, name+".pem")
	errtest.Must(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	return path
}

func TestDoubtfulCertificates(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	for name, tc := range map[string]struct {
		from, until int
		want        string // empty: no warning
	}{
		"good":  {-1, 31, ""},
		"ended": {-9, -2, "has expired, on 20"},
		"short": {-9, 12, ""},
		"soon":  {-300, 12, "expires in 12 days, on 20"},
		"early": {2, 400, "is not valid yet, but from 20"},
	} {
		path, good := lasting(t, dir, name, now, tc.from, tc.until), lasting(t, dir, "ca", now, -1, 400)
		node := Config{TLS: TLS{Mode: TLSRequired, Certificate: path, RequestorCA: good}}
		both := Config{TLS: TLS{Mode: TLSOptional, Certificate: good, RequestorCA: path}}
		agent := Feeder{Sources: []Source{{Upstream: &Upstream{TLS: ClientTLS{Certificate: path, Key: path, CA: good}}}}}
		for key, got := range map[string][]Problem{
			"tls.certificate": node.Certificates(now), "tls.requestor_ca": both.Certificates(now), "sources[0].upstream.tls.certificate": agent.Certificates(now),
		} {
			switch {
			case tc.want == "" && len(got) == 0:
			case len(got) != 1 || tc.want == "" || got[0].Key != key || !strings.Contains(got[0].Text, tc.want) || !strings.Contains(got[0].Text, path):
				t.Errorf("%s: %s is told as %v, want %q", name, key, got, tc.want)
			}
		}
		node.TLS.Mode = TLSOff
		if got := node.Certificates(now); len(got) > 0 {
			t.Errorf("with TLS off: %v", got)
		}
	}
}
