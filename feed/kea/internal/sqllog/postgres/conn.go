// Package postgres is the driver of package sqllog for PostgreSQL 12 and newer. It reads the log by logical replication, through a temporary
// slot, which the server drops when the connection ends.
package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// Conn implements sqllog.Conn.
type Conn struct {
	login   sqllog.Login
	table   sqllog.Table
	config  *pgconn.Config
	address string        // the one of the host's addresses that has answered; all later connections go there
	first   state         // as it was when the connection was opened
	checked atomic.Uint64 // up to this position, the agent was no synchronous standby

	mu         sync.Mutex
	conn       *pgconn.PgConn
	wasStandby bool // synchronous_standby_names was changed, and names the agent
}

// CheckLogin returns an error if the hosts or the options of a login are invalid. It returns sqllog.ErrUnchecked if the certificate of a remote host would
// not be checked. It ignores l.TLS, and opens no connection.
func CheckLogin(l sqllog.Login) error {
	// Check the parsed configuration, not only the URL's host: options, the environment and a service file can all set the hosts and sslmode.
	config, err := parseLogin(l)
	if err != nil {
		return err
	}
	for _, h := range append(config.Fallbacks, &pgconn.FallbackConfig{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}) {
		network, _ := pgconn.NetworkAddress(h.Host, h.Port)
		isChecked := h.TLSConfig != nil && (!h.TLSConfig.InsecureSkipVerify || h.TLSConfig.VerifyPeerCertificate != nil)
		if network != "unix" && !sqllog.IsLoopback(h.Host) && !isChecked {
			return sqllog.ErrUnchecked
		}
	}
	return nil
}

func parseLogin(l sqllog.Login) (*pgconn.Config, error) {
	text := fmt.Sprintf("postgres://%s@%s/%s?%s", url.User(l.User), l.Hosts, url.PathEscape(l.Database), encodeOptions(l.Options))
	config, err := pgconn.ParseConfig(text)
	if err != nil {
		return nil, err
	}
	config.Password, config.ConnectTimeout = cmp.Or(l.Password, config.Password), cmp.Or(config.ConnectTimeout, sqllog.ConnectTimeout)
	config.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsPrimary
	patience := strconv.FormatInt(sqllog.Patience.Milliseconds(), 10)
	maps.Copy(config.RuntimeParams, map[string]string{
		"application_name": cmp.Or(config.RuntimeParams["application_name"], "leasehold"),
		"TimeZone":         "UTC", "DateStyle": "ISO", "bytea_output": "hex",
		"default_transaction_read_only": "on",
		"row_security":                  "off", // an error instead of a snapshot that lacks rows
		"statement_timeout":             "0",
		"wal_sender_timeout":            patience, "idle_in_transaction_session_timeout": patience, "tcp_user_timeout": patience,
	})
	return config, nil
}

// encodeOptions is like url.Values.Encode, but writes a space as PostgreSQL reads it.
func encodeOptions(options url.Values) string {
	return strings.ReplaceAll(options.Encode(), "+", "%20")
}

// useTLS makes each host of config need a checked certificate, whatever the option sslmode says.
func useTLS(config *pgconn.Config, l sqllog.Login) (err error) {
	hosts := slices.CompactFunc(append([]*pgconn.FallbackConfig{{Host: config.Host, Port: config.Port}}, config.Fallbacks...),
		func(a, b *pgconn.FallbackConfig) bool { return a.Host == b.Host && a.Port == b.Port })
	for _, h := range hosts {
		if h.TLSConfig, err = l.TLS(h.Host); err != nil {
			return err
		}
	}
	config.TLSConfig, config.Fallbacks = hosts[0].TLSConfig, hosts[1:]
	return nil
}

// Open connects to the only host of l, if that is no standby. The error is a sqllog.SetupError if the server lacks a setting or a right.
func Open(ctx context.Context, l sqllog.Login, table sqllog.Table) (sqllog.Conn, error) {
	config, err := parseLogin(l)
	if err == nil && l.TLS != nil {
		err = useTLS(config, l)
	}
	if err != nil {
		return nil, err
	}
	c := &Conn{login: l, table: table, config: config}
	if c.conn, err = pgconn.ConnectConfig(ctx, config); err != nil {
		return nil, c.explainRefusal(err)
	}
	c.address = c.conn.Conn().RemoteAddr().String()
	if _, err = c.conn.Prepare(ctx, stateName, stateQuery, nil); err == nil {
		c.first, err = c.readState(ctx)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// explainRefusal adds the whole setup to the error of a login that was refused.
func (c *Conn) explainRefusal(err error) error {
	const invalidAuthorization = "28" // the class of the error code
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	if ok && strings.Contains(refusal.Message, "unsupported startup parameter") { // PgBouncer has one code for all its errors
		return sqllog.SetupError{{Problem: "the URL seems to name a pooler, such as PgBouncer: " + refusal.Message,
			Cure: "write the host and port of PostgreSQL itself into the URL"}}
	}
	if !ok || !strings.HasPrefix(refusal.Code, invalidAuthorization) {
		return err
	}
	var needs sqllog.SetupError
	needs.AddIf(true, "PostgreSQL refuses the login: "+refusal.Message,
		"check the password, the agent's certificate (tls) if the server wants one, and that pg_hba.conf admits this machine; to set up a new database, run in "+c.login.Database+":",
		"CREATE ROLE "+quoteName(c.login.User)+" LOGIN REPLICATION PASSWORD '...';", c.grantSelect(), c.createPublication(), setWALLevel, restart)
	return needs
}

// connectAgain opens another connection to the same server process.
func (c *Conn) connectAgain(ctx context.Context, replication bool) (*pgconn.PgConn, error) {
	config := c.config.Copy()
	l, err := c.login.Renew()
	if err == nil && l.TLS != nil {
		err = useTLS(config, l)
	}
	if err != nil {
		return nil, err
	}
	config.Password = cmp.Or(l.Password, config.Password)
	if replication {
		config.RuntimeParams["replication"] = "database"
	}
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if network != "unix" && address != c.address { // the other addresses may be down, and each would cost a timeout
			return nil, errors.New("not the server in use")
		}
		return c.config.DialFunc(ctx, network, address)
	}
	config.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		results, err := conn.Exec(ctx, "SELECT pg_postmaster_start_time()").ReadAll()
		if err == nil && string(results[0].Rows[0][0]) != c.first.Started {
			return errors.New("this address now leads to another server; let the URL name the primary itself, and no load balancer")
		}
		return err
	}
	return pgconn.ConnectConfig(ctx, config)
}

// Close implements sqllog.Conn.
func (c *Conn) Close() {
	if c.wasStandby { // a commit that has waited for the agent goes on only when the real standby reports again, which new log brings about
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = c.conn.Exec(ctx, emitMessage).Close() // else the standby reports within its usual interval
	}
	closeConn(c.conn)
}

// closeConn closes a connection. If a command was interrupted, pgconn first asks the server to cancel it.
func closeConn(conn *pgconn.PgConn) {
	if conn == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second) // the server may be cut off
	defer cancel()
	_ = conn.Close(ctx) // the socket is closed in any case
	select {
	case <-conn.CleanupDone():
	case <-ctx.Done():
	}
}
