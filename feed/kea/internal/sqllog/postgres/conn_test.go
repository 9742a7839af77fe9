package postgres

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/url"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
	"github.com/leasehold/leasehold/internal/test/catest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// Anybody can get a certificate that the system's authorities vouch for, so without a root file only the name tells who gets the password.
func TestVerifyCAWithoutARootFileChecksTheName(t *testing.T) {
	ca := catest.New(t)
	other, err := tls.LoadX509KeyPair(ca.Issue("other", time.Hour, "other.example.net"))
	errtest.Must(t, err)
	for name, c := range map[string]struct {
		options     url.Values
		env, value  string
		hasRootFile bool
	}{
		"URL":          {options: url.Values{"sslmode": {"verify-ca"}}},
		"environment":  {env: "PGSSLMODE", value: "verify-ca"},
		"service file": {options: url.Values{"service": {"kea"}}, env: "PGSERVICEFILE", value: ca.Write("services", []byte("[kea]\nsslmode=verify-ca\n"))},
		"root file":    {options: url.Values{"sslmode": {"verify-ca"}}, env: "PGSSLROOTCERT", value: ca.CA, hasRootFile: true},
	} {
		t.Run(name, func(t *testing.T) {
			if c.env != "" {
				t.Setenv(c.env, c.value)
			}
			config, err := parseLogin(sqllog.Login{User: "u", Hosts: "db.example.net", Database: "kea", Options: c.options})
			errtest.Must(t, err)
			err = config.TLSConfig.VerifyPeerCertificate(other.Certificate, nil)
			if _, wrongName := errors.AsType[x509.HostnameError](err); c.hasRootFile && err != nil || !c.hasRootFile && !wrongName {
				t.Errorf("a server of another name: got %v", err)
			}
		})
	}
}
