package sqllog

import (
	"net/url"
	"reflect"
	"strings"
	"testing"
)

func TestParseURL(t *testing.T) {
	login := func(kind, user, password, hosts, database string, options url.Values) Login {
		if options == nil {
			options = url.Values{}
		}
		return Login{Kind: kind, User: user, Password: password, Hosts: hosts, Database: database, Options: options}
	}
	for text, want := range map[string]Login{
		"postgres://u@db/kea":                           login(PostgreSQL, "u", "", "db", "kea", nil),
		"PostgreSQL://u:p@a:5432,[2001:db8::1]:5433/k":  login(PostgreSQL, "u", "p", "a:5432,[2001:db8::1]:5433", "k", nil),
		"mysql://u:p@db:3306/kea?sslmode=verify-full":   login(MySQL, "u", "p", "db:3306", "kea", url.Values{"sslmode": {"verify-full"}}),
		"mariadb://u@/kea?socket=/run/a+b.sock":         login(MySQL, "u", "", "", "kea", url.Values{"socket": {"/run/a+b.sock"}}),
		"mysql://u%40home:a%2Fb%20c@db/my%20kea":        login(MySQL, "u@home", "a/b c", "db", "my kea", nil),
		"mysql://u:a@b:c/d?e#f%zz+@db/kea":              login(MySQL, "u", "a@b:c/d?e#f%zz+", "db", "kea", nil),
		"postgres://db?user=u&dbname=kea&password=a@b+": login(PostgreSQL, "u", "a@b+", "db", "kea", nil),
	} {
		if got, err := ParseURL(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v, want %+v", text, got, err, want)
		}
	}
}

func TestParseURLErrorsHaveNoPartOfTheURL(t *testing.T) {
	for text, want := range map[string]string{
		"":                                     "unknown kind",
		"u:SECRET@db/kea":                      "unknown kind",
		"SECRET://u@db/kea":                    "unknown kind",
		"host=db password=SECRET":              "unknown kind",
		"postgres://u:SECRET/kea":              "no user",
		"postgres://:SECRET@db/kea":            "no user",
		"mysql://u:SECRET@db":                  "no name of a database",
		"mysql://u@db/kea?password=SECRET%zz":  "cannot be read",
		"mysql://u@db/kea?password=SECRET;a=b": "cannot be read",
	} {
		got, err := ParseURL(text)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "SECRET") || got.Password != "" {
			t.Errorf("%s: got %+v, %v, want an error with %q", text, got, err, want)
		}
	}
}
