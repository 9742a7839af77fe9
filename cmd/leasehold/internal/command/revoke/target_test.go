package revoke

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/revocation"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

func TestWhatAnArgumentRevokes(t *testing.T) {
	t.Chdir(t.TempDir())
	ca, own, err := authority.New("test", time.Hour)
	errtest.Must(t, err)
	pair, err := ca.Issue(authority.Order{Usage: authority.Member, Names: []string{"leasehold://isp/operator/bob"}, Valid: time.Hour})
	errtest.Must(t, err)
	leaf, root := string(pair.Certificate), string(own.Certificate)
	for name, text := range map[string]string{"bob.pem": leaf, "chain": root + leaf, "two.pem": leaf + leaf, "ca.pem": root, "bob.key": string(pair.Key)} {
		errtest.Must(t, os.WriteFile(name, []byte(text), 0o600))
	}
	errtest.Must(t, os.Mkdir("bob", 0o700))
	for arg, want := range map[string]string{
		"bob":                           "certificates of bob issued",
		"operator/bob":                  "certificates of operator/bob issued",
		"leasehold://isp/feeder/kea-a":  "certificates of feeder/kea-a issued",
		"spiffe://example.net/bng-1":    "certificates of spiffe://example.net/bng-1 issued",
		"relay/2001:db8::7":             "certificates of relay/2001:db8::7 issued",
		"bob.pem":                       " of operator/bob",
		"chain":                         " of operator/bob",
		"bbo.pem":                       "no such file",
		"oprator/bob":                   "no such file",
		"operator/":                     "the name is empty",
		"leasehold://isp/emperor/kea-a": "no such role",
		"two.pem":                       "2 holders",
		"ca.pem":                        "is an authority",
		"bob.key":                       "no certificate in it",
	} {
		var got string
		if target, err := parseTarget(arg, time.Now()); err != nil {
			got = err.Error()
		} else if e, err := revocation.OfTarget(target, time.Now()); err != nil {
			got = err.Error()
		} else {
			got = e.String()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %q", arg, got, want)
		}
	}
}
