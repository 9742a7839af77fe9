// Package mysql is the driver of package sqllog for MariaDB 10.5 and newer, also with Galera, and for MySQL 8 and newer. It reads the binary log as a
// replica does. The server keeps nothing for it, and waits for no acknowledgement from it.
package mysql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// checkEvery is how often FindEnd checks all settings, and the table. That is slower than the rest of its work.
const checkEvery = 5 * time.Second

// Conn implements sqllog.Conn.
type Conn struct {
	login    sqllog.Login
	table    sqllog.Table
	endpoint endpoint
	mariaDB  bool
	endQuery string // asks for the end of the binary log
	first    state  // as it was when the connection was opened

	mu      sync.Mutex
	link    *link
	checked time.Time // when checkState last ran
}

// Open connects to the only host of l, if that takes writes. The error has a sqllog.SetupError if the server lacks a setting or a right.
func Open(ctx context.Context, l sqllog.Login, table sqllog.Table) (sqllog.Conn, error) {
	endpoints, err := listEndpoints(l)
	if err != nil {
		return nil, err
	}
	c := &Conn{login: l, table: table, endpoint: endpoints[0]}
	if err := c.open(ctx); err != nil {
		c.Close()
		return nil, fmt.Errorf("%s: %w", c.endpoint.address, err)
	}
	return c, nil
}

func (c *Conn) open(ctx context.Context) (err error) {
	if c.link, err = c.endpoint.connect(ctx, c.login); err != nil {
		return c.explainRefusal(err)
	}
	c.mariaDB, c.endQuery = c.link.isMariaDB(), "SHOW BINARY LOG STATUS"
	if _, err := c.link.query(ctx, c.endQuery); hasNumber(err, badSyntax) { // readState reports other errors
		c.endQuery = "SHOW MASTER STATUS"
	}
	if c.first, err = c.readState(ctx); err != nil {
		return err
	}
	if c.first.readOnly {
		return errors.New("the server is read-only, so it may be behind the server that Kea writes to: name that one in the URL. If it is Kea's own, let it write again: SET GLOBAL read_only = 0")
	}
	if c.first.server.Cluster {
		_, err = c.link.query(ctx, "SET wsrep_sync_wait = 1")
	}
	return err
}

// connectAgain opens another connection to the same server process.
func (c *Conn) connectAgain(ctx context.Context) (*link, error) {
	l, err := c.login.Renew()
	if err != nil {
		return nil, err
	}
	endpoints, err := listEndpoints(l) // with the current certificates
	if err != nil {
		return nil, err
	}
	k, err := endpoints[0].connect(ctx, l)
	if err == nil {
		err = c.checkProcess(ctx, k)
	}
	if err != nil {
		k.close()
		return nil, err
	}
	return k, nil
}

func (c *Conn) checkProcess(ctx context.Context, k *link) error {
	process, err := k.readProcess(ctx)
	if err == nil && process != c.first.server.Process {
		return errors.New("this address now leads to another server; let the URL name the servers themselves, and no load balancer")
	}
	return err
}

// Describe implements sqllog.Conn.
func (c *Conn) Describe(ctx context.Context) (sqllog.Server, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, err := c.checkState(ctx)
	return s.server, err
}

// FindEnd implements sqllog.Conn.
func (c *Conn) FindEnd(ctx context.Context) (sqllog.Position, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.checked) > checkEvery {
		if _, err := c.checkState(ctx); err != nil {
			return 0, err
		}
	}
	query := "SELECT @@global.read_only"
	if c.first.server.Cluster { // only a statement that names a table waits for the commits of the other nodes
		query += ", (SELECT 1 FROM " + c.table.Name + " LIMIT 1)"
	}
	rows, err := c.link.query(ctx, query)
	if err != nil {
		return 0, fmt.Errorf("ask whether the server is up to date: %w", err)
	}
	end, err := c.readEnd(ctx, c.link)
	if err == nil && isOn(rows[0][0]) {
		err = sqllog.ErrStopped
	}
	return end.position, err
}

var errNoLog = errors.New("the server writes no binary log")

// place is a position in the binary log.
type place struct {
	file     string
	position sqllog.Position // the file's number in the upper half, and the offset in the lower
}

func newPlace(file string, offset uint64) (place, error) {
	number, err := strconv.ParseUint(file[strings.LastIndexByte(file, '.')+1:], 10, 32)
	if err != nil || offset>>32 != 0 {
		return place{}, fmt.Errorf("cannot use the position %d in the binary log %q", offset, file)
	}
	return place{file, sqllog.Position(number<<32 | offset)}, nil
}

func parsePlace(file, offset string) (place, error) {
	n, err := strconv.ParseUint(offset, 10, 64)
	if err != nil {
		return place{}, fmt.Errorf("read a position in the binary log: %w", err)
	}
	return newPlace(file, n)
}

// readEnd returns the end of the binary log.
func (c *Conn) readEnd(ctx context.Context, k *link) (place, error) {
	rows, err := k.query(ctx, c.endQuery)
	if err != nil {
		return place{}, fmt.Errorf("ask for the end of the binary log: %w", err)
	}
	if len(rows) == 0 {
		return place{}, errNoLog
	}
	var needs sqllog.SetupError
	only, except := rows[0][2], rows[0][3]
	has := func(list string) bool { return slices.ContainsFunc(strings.Split(list, ","), c.isDatabase) }
	needs.AddIf(only != "" && !has(only) || has(except), "a filter keeps the database "+c.login.Database+" out of the binary log",
		"remove binlog_do_db and binlog_ignore_db from the server's configuration, and restart it")
	if len(needs) > 0 {
		return place{}, needs
	}
	return parsePlace(rows[0][0], rows[0][1])
}

// Close implements sqllog.Conn.
func (c *Conn) Close() { c.link.close() }
