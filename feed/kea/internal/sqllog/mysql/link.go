package mysql

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/go-mysql-org/go-mysql/client"
	gomysql "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// The error numbers that the driver tells apart.
const (
	noDatabaseAccess = 1044
	noLogin          = 1045
	badSyntax        = 1064
	hostRefused      = 1130
	noTableAccess    = 1142
	noTable          = 1146
	lockTimeout      = 1205
	noPrivilege      = 1227
	noSocketLogin    = 1698
)

// hasNumber reports whether the server has returned one of these errors.
func hasNumber(err error, numbers ...uint16) bool {
	e, ok := errors.AsType[*gomysql.MyError](err)
	return ok && slices.Contains(numbers, e.Code)
}

// endpoint is one host of a login.
type endpoint struct {
	network, address string
	tls              *tls.Config // nil: none
}

// CheckLogin returns an error if the hosts or the options of a login are invalid. It returns sqllog.ErrUnchecked if the certificate of a remote host would
// not be checked. It ignores l.TLS, and opens no connection.
func CheckLogin(l sqllog.Login) error {
	l.TLS = nil
	all, err := listEndpoints(l)
	for _, e := range all {
		if host, _, _ := net.SplitHostPort(e.address); e.network != "unix" && !sqllog.IsLoopback(host) && e.tls == nil {
			return sqllog.ErrUnchecked
		}
	}
	return err
}

func listEndpoints(l sqllog.Login) (all []endpoint, err error) {
	mode, socket := l.Options.Get("sslmode"), l.Options.Get("socket")
	for _, name := range slices.Sorted(maps.Keys(l.Options)) {
		if name != "sslmode" && name != "socket" {
			return nil, fmt.Errorf("unknown option %q: there are only sslmode and socket; certificates have keys of their own (tls)", name)
		}
	}
	if mode != "" && mode != "disable" && mode != "verify-full" {
		return nil, fmt.Errorf("sslmode is %q: want disable or verify-full", mode)
	}
	if socket != "" {
		return []endpoint{{network: "unix", address: socket}}, nil
	}
	for address := range strings.SplitSeq(l.Hosts, ",") {
		host, port, err := net.SplitHostPort(address)
		if err != nil {
			host = strings.Trim(address, "[]")
		}
		if host == "" {
			return nil, errors.New("no host: write one, or the option socket=PATH")
		}
		e := endpoint{network: "tcp", address: net.JoinHostPort(host, cmp.Or(port, "3306"))}
		if l.TLS != nil {
			if e.tls, err = l.TLS(host); err != nil {
				return nil, err
			}
		} else if mode == "verify-full" {
			e.tls = &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
		}
		all = append(all, e)
	}
	return all, nil
}

func (e *endpoint) dial(ctx context.Context) (net.Conn, error) {
	return (&net.Dialer{Timeout: sqllog.ConnectTimeout}).DialContext(ctx, e.network, e.address)
}

// link is a client.Conn whose commands end with their context. After that it is closed.
type link struct {
	conn   *client.Conn
	socket net.Conn
}

func (e *endpoint) connect(ctx context.Context, l sqllog.Login) (*link, error) {
	ctx, cancel := context.WithTimeout(ctx, sqllog.ConnectTimeout)
	defer cancel()
	socket, err := e.dial(ctx)
	if err != nil {
		return nil, err
	}
	k := &link{socket: socket}
	err = k.watch(ctx, func() (err error) {
		dialed := func(context.Context, string, string) (net.Conn, error) { return socket, nil }
		k.conn, err = client.ConnectWithDialer(ctx, e.network, e.address, l.User, l.Password, l.Database, dialed, func(c *client.Conn) error {
			c.SetTLSConfig(e.tls)
			return nil
		})
		return err
	})
	if err == nil { // with character_set_results = NULL, texts are the same as in the log
		_, err = k.query(ctx, fmt.Sprintf("SET autocommit = 1, time_zone = '+00:00', character_set_results = NULL, sql_select_limit = 18446744073709551615, "+
			"lock_wait_timeout = 1, wait_timeout = %.0f, net_write_timeout = %.0[1]f", sqllog.Patience.Seconds()))
	}
	if err != nil {
		_ = socket.Close() // err says more
		return nil, err
	}
	return k, nil
}

// watch runs a command, and interrupts it when ctx ends.
func (k *link) watch(ctx context.Context, command func() error) error {
	stop := context.AfterFunc(ctx, func() { _ = k.socket.Close() })
	if err := command(); stop() {
		return err
	}
	return fmt.Errorf("the server does not answer: %w", ctx.Err())
}

// query runs a statement, and returns its rows as text. NULL is empty.
func (k *link) query(ctx context.Context, statement string) (rows [][]string, err error) {
	err = k.watch(ctx, func() error {
		result, err := k.conn.Execute(statement)
		if err != nil {
			return err
		}
		defer result.Close()
		if !result.HasResultset() {
			return nil
		}
		for _, values := range result.Values {
			row := make([]string, len(values))
			for i := range values {
				row[i] = string(appendField(nil, &values[i]))
			}
			rows = append(rows, row)
		}
		return nil
	})
	return rows, err
}

// queryPairs runs a statement that returns names and values, and returns the values by their names in lower case.
func (k *link) queryPairs(ctx context.Context, statement string) (map[string]string, error) {
	rows, err := k.query(ctx, statement)
	pairs := map[string]string{}
	for _, row := range rows {
		pairs[strings.ToLower(row[0])] = row[1]
	}
	return pairs, err
}

func (k *link) isMariaDB() bool { return strings.Contains(k.conn.GetServerVersion(), "MariaDB") }

// close may be called again, and for a nil link. It says goodbye, because the server logs a warning for each connection that just ends.
func (k *link) close() {
	if k != nil {
		_ = k.conn.Quit() // the server may be gone
		_ = k.socket.Close()
	}
}
