package database

import (
	"strings"
	"testing"

	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

func TestValidate(t *testing.T) {
	for _, tc := range []struct {
		config Config
		want   string
	}{
		{Config{URL: "postgres://u:SECRET@a,b:5433/kea?connect_timeout=2", Publication: "p", Insecure: true}, ""},
		{Config{URL: "mysql://u@a,[::1]:3307/kea?sslmode=disable", PasswordFile: "f", Insecure: true}, ""},
		{Config{URL: "mysql://u@/kea?socket=/run/s"}, ""},
		{Config{URL: "postgres://u:SECRET@db/kea", PasswordFile: "f"}, "also a password file"},
		{Config{URL: "postgres://u:SECRET@db:port/kea"}, "port"},
		{Config{URL: "postgres://u:SECRET@db/kea?sslmode=perhaps"}, "sslmode"},
		{Config{URL: "mysql://u:SECRET@db/kea", Publication: "p"}, "only PostgreSQL has a publication"},
		{Config{URL: "mysql://u:SECRET@db/kea?tls=true"}, `unknown option "tls"`},
		{Config{URL: "mysql://u:SECRET@db/kea?sslmode=require"}, "want disable or verify-full"},
		{Config{URL: "mysql://u:SECRET@/kea"}, "no host"},
		{Config{URL: "postgres://u:SECRET@db/kea"}, "database.insecure"},
		{Config{URL: "postgres://u@db/kea?sslmode=require"}, "database.insecure"},
		{Config{URL: "postgres://u@127.0.0.1,db/kea?sslmode=disable"}, "database.insecure"},
		{Config{URL: "postgres://u@127.0.0.1/kea?host=db"}, "database.insecure"},
		{Config{URL: "mysql://u:SECRET@[::1],db/kea"}, "database.insecure"},
		{Config{URL: "mysql://u@localhost.example.net/kea"}, "database.insecure"},
		{Config{URL: "postgres://u@localhost,[::1]:5433/kea"}, ""},
		{Config{URL: "postgres://u@/kea?host=/run/postgresql"}, ""},
		{Config{URL: "postgres://u@a,b/kea?sslmode=verify-full"}, ""},
		{Config{URL: "postgres://u@db/kea?sslmode=verify-ca"}, ""},
		{Config{URL: "postgres://u@db/kea", CA: "f"}, ""},
		{Config{URL: "mysql://u@localhost,127.0.0.1:3307/kea"}, ""},
		{Config{URL: "mysql://u@db/kea?sslmode=verify-full"}, ""},
		{Config{URL: "mysql://u@db/kea", ServerName: "db"}, ""},
	} {
		if err := tc.config.Validate(); (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%+v: got %v, want %q", tc.config, err, tc.want)
		} else if err != nil && strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%+v: the error has the password: %v", tc.config, err)
		}
	}
}

// TestMistypedURLKeepsItsPassword: such a URL may be valid, but then no part that messages repeat may have the password.
func TestMistypedURLKeepsItsPassword(t *testing.T) {
	for _, scheme := range []string{"postgres://", "mysql://"} {
		for _, rest := range []string{
			"u@db/kea&password=SECRET", "u@db/kea;password=SECRET", "u@db/kea password=SECRET", "u@db/kea?sslmode=disable?password=SECRET",
			"u@db/kea?Password=SECRET", "u@db/kea?sslmode=disable,password=SECRET", "u@db?password=SECRET/kea", "u:password=SECRET@db/kea",
		} {
			c := Config{URL: scheme + rest, Insecure: true}
			l, _ := sqllog.ParseURL(c.URL) // Validate returns the error
			shown := l.User + l.Hosts + l.Database + l.Options.Encode()
			if err := c.Validate(); err != nil {
				shown = err.Error()
			}
			if strings.Contains(shown, "SECRET") {
				t.Errorf("%s: messages may have %q", c.URL, shown)
			}
		}
	}
}
