package database

import (
	"cmp"
	"errors"
	"log/slog"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog/mysql"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog/postgres"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// Config says where Kea's SQL database is, and how the agent logs in. The files are read for each new connection, so they may be replaced.
type Config struct {
	// URL is postgres://USER@HOST[:PORT]/DATABASE, or the same with mysql://, which is also for MariaDB. Of several hosts, separated by commas, the
	// agent takes the one that takes writes. The URL may have the password, which no error or log repeats.
	URL          string
	PasswordFile string
	Publication  string // of PostgreSQL; empty: leasehold

	// If one of these is set, the connection uses TLS, and checks the server's certificate.
	CA               string // PEM file with the trusted authorities; empty: those of the system
	Certificate, Key string // PEM files, if the server asks for a certificate
	ServerName       string // the name in the server's certificate; empty: the host in the URL

	Insecure bool // allows a connection without a certificate check, even if the server is not on loopback
}

func (c Config) hasTLS() bool { return c.CA+c.Certificate+c.ServerName != "" }

// HasPassword reports whether the URL has a password.
func (c Config) HasPassword() bool {
	l, _ := sqllog.ParseURL(c.URL) // Validate reports the error
	return l.Password != ""
}

// Validate returns an error if the URL is invalid, or conflicts with the other fields. Unless Insecure is set, it also returns an error if the certificate of
// a remote server would not be checked. Validate opens no connection.
func (c Config) Validate() error {
	l, err := sqllog.ParseURL(c.URL)
	switch {
	case err != nil:
		return err
	case l.Password != "" && c.PasswordFile != "":
		return errors.New("there is a password in the URL, and also a password file: remove one")
	case l.Kind == sqllog.PostgreSQL:
		err = postgres.CheckLogin(l)
	case c.Publication != "":
		return errors.New("only PostgreSQL has a publication: remove it")
	default:
		err = mysql.CheckLogin(l)
	}
	if errors.Is(err, sqllog.ErrUnchecked) && (c.Insecure || c.hasTLS()) {
		return nil
	}
	return err
}

// readLogin returns the login, with the password of the file.
func (c Config) readLogin(log *slog.Logger) (sqllog.Login, error) {
	l, err := sqllog.ParseURL(c.URL)
	if err == nil && c.PasswordFile != "" {
		l.ReadPassword = func() (string, error) { return keyfile.ReadPassword(c.PasswordFile) }
		l, err = l.Renew()
	}
	if l.Publication = cmp.Or(c.Publication, "leasehold"); c.hasTLS() {
		l.TLS = (&control.TLSFiles{Config: control.ControlConfig{CA: c.CA, Certificate: c.Certificate, Key: c.Key, ServerName: c.ServerName, Logger: log}}).Load
	}
	return l, err
}
