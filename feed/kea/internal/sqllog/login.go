package sqllog

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
)

// The kinds of database, as Kea's configuration names them. MariaDB is MySQL.
const (
	PostgreSQL = "postgresql"
	MySQL      = "mysql"
)

// Login says which database to connect to, and how. Never print it: it has the password.
type Login struct {
	Kind           string
	User, Password string
	Hosts          string // host or host:port, separated by commas
	Database       string
	Options        url.Values
	Publication    string // of PostgreSQL

	// ReadPassword returns the password as its file has it now; nil if there is no file.
	ReadPassword func() (string, error)
	// TLS returns the configuration for a host, which checks its certificate. If TLS is nil, Options decide.
	TLS func(host string) (*tls.Config, error)
}

// IsLoopback reports whether a connection to the host stays on this machine.
func IsLoopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && a.IsLoopback()
}

// ErrUnchecked is returned for a login that would connect to a remote database server without checking its certificate. An attacker on the network path
// could then get the password, and read or forge leases.
var ErrUnchecked = errors.New("the server is not on loopback, and its certificate would not be checked: add ?sslmode=verify-full to the URL, " +
	"or set database.tls.ca (docs/kea-database.md); if the network is trusted, set database.insecure: true (as a flag: --insecure)")

// Renew returns the login for a new connection: the password may have changed.
func (l Login) Renew() (_ Login, err error) {
	if l.ReadPassword != nil {
		l.Password, err = l.ReadPassword()
	}
	return l, err
}

// misplacedPassword matches the rest of a URL if a typing error has made the password a part of another value, which messages would repeat.
var misplacedPassword = regexp.MustCompile(`(?i)\bpassword=`)

// ParseURL parses KIND://USER[:PASSWORD]@HOST[:PORT][,HOST…]/DATABASE[?OPTIONS]. No error has a part of the URL: if the URL is wrong, any part may be
// the password. For the same reason it does not use url.Parse, which also refuses a list of hosts, and a password with a slash.
func ParseURL(text string) (l Login, err error) {
	const form = "want postgres://USER@HOST/DATABASE or mysql://USER@HOST/DATABASE"
	scheme, rest, _ := strings.Cut(text, "://")
	switch strings.ToLower(scheme) {
	case "postgres", "postgresql":
		l.Kind = PostgreSQL
	case "mysql", "mariadb":
		l.Kind = MySQL
	default:
		return Login{}, errors.New("unknown kind of database: " + form)
	}
	beforeOption, _, _ := strings.Cut(rest, "password=") // that option may have an @ too
	if at := strings.LastIndexByte(beforeOption, '@'); at >= 0 {
		user, password, _ := strings.Cut(rest[:at], ":")
		l.User, l.Password, rest = unescape(user), unescape(password), rest[at+1:]
	}
	rest, options, _ := strings.Cut(rest, "?")
	l.Hosts, l.Database, _ = strings.Cut(rest, "/")
	if l.Options, err = url.ParseQuery(strings.ReplaceAll(options, "+", "%2B")); err != nil { // a plus is no space here
		return Login{}, errors.New("the options after the question mark cannot be read: want NAME=VALUE, joined by &")
	}
	for name, to := range map[string]*string{"user": &l.User, "password": &l.Password, "dbname": &l.Database} {
		*to = cmp.Or(l.Options.Get(name), *to)
		l.Options.Del(name)
	}
	switch l.Database = unescape(l.Database); {
	case misplacedPassword.MatchString(unescape(l.Hosts + "/" + l.Database + "?" + l.Options.Encode())):
		return Login{}, errors.New("the option password is misplaced: want ?password=… or &password=…")
	case l.User == "":
		return Login{}, errors.New("no user: " + form)
	case l.Database == "":
		return Login{}, errors.New("no name of a database: " + form)
	}
	return l, nil
}

// unescape decodes the percent signs of a URL. A text with a wrong escape was not encoded, and is returned as it is.
func unescape(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}
