package database_test

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/logtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// sqlLab is what a sqlCase works with: the lease table of one family on one server.
type sqlLab struct {
	t        *testing.T
	original *leasetest.Database // stopped; only for copies
	db       *leasetest.Database
	ipv4     bool
}

func newSQLLab(t *testing.T, original, shared *leasetest.Database, ipv4 bool) *sqlLab {
	if shared != nil {
		shared.LendTo(t)
		shared.SQL("DELETE FROM lease4; DELETE FROM lease6;")
	}
	return &sqlLab{t, original, shared, ipv4}
}

// startCopy starts a copy of a stopped server, in the time zone UTC.
func startCopy(t *testing.T, original *leasetest.Database, settings ...string) *leasetest.Database {
	t.Helper()
	zone := "default-time-zone=+00:00"
	if original.Program == leasetest.PostgreSQL {
		zone = "timezone=UTC"
	}
	db := original.Copy(t, append([]string{zone}, settings...)...)
	db.Start()
	return db
}

// at returns the lab of another server.
func (l *sqlLab) at(db *leasetest.Database) *sqlLab { return &sqlLab{l.t, l.original, db, l.ipv4} }

// startServer returns the lab of a new server.
func (l *sqlLab) startServer(settings ...string) *sqlLab {
	return l.at(startCopy(l.t, l.original, settings...))
}

func (l *sqlLab) isPostgres() bool { return l.original.Program == leasetest.PostgreSQL }

// pick returns the text for the lab's program.
func (l *sqlLab) pick(postgres, mariaDB, mySQL string) string {
	return map[string]string{leasetest.PostgreSQL: postgres, leasetest.MariaDB: mariaDB, leasetest.MySQL: mySQL}[l.original.Program]
}

func (l *sqlLab) table() string {
	if l.ipv4 {
		return "lease4"
	}
	return "lease6"
}

// sql runs statements, in which LEASES stands for the lease table.
func (l *sqlLab) sql(statements ...string) string {
	l.t.Helper()
	return l.db.SQL(l.join(statements))
}

func (l *sqlLab) join(statements []string) string {
	return strings.ReplaceAll(strings.Join(statements, ";\n"), "LEASES", l.table()) + ";\n"
}

// undo runs statements when the case ends.
func (l *sqlLab) undo(statements ...string) { l.t.Cleanup(func() { l.sql(statements...) }) }

// await waits until a query prints the given text.
func (l *sqlLab) await(query, want string) {
	l.t.Helper()
	waittest.Until(l.t, query+" prints "+want, func() bool { return l.sql(query) == want })
}

// awaitReaders waits until n agents have a slot, or read the binary log.
func (l *sqlLab) awaitReaders(n int) {
	l.t.Helper()
	const dumps = "SELECT count(*) FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'"
	l.await(l.pick("SELECT count(*) FROM pg_replication_slots", dumps, dumps), fmt.Sprint(n))
}

// sqlLease is a row of lease6 or lease4.
type sqlLease struct {
	prefix      netip.Prefix
	client      []byte // the DUID, or the hardware address
	iaid, valid uint32
	transaction int64
	state       int
	context     string
}

// lease returns lease number n, which was given a minute ago: for DHCPv6 an address if n is even, and otherwise a prefix.
func (l *sqlLab) lease(n int) sqlLease {
	high, low := byte(n>>8), byte(n)
	r := sqlLease{client: []byte{0, 3, 0, 1, 2, 0, 0, 0, high, low}, iaid: uint32(n), valid: 3600, transaction: time.Now().Unix() - 60}
	switch {
	case l.ipv4:
		r.prefix, r.client, r.iaid = netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 18, high, low}), 32), r.client[4:], 0
	case n%2 == 0:
		r.prefix = netip.MustParsePrefix(fmt.Sprintf("2001:db8:1::%x/128", n))
	default:
		r.prefix = netip.MustParsePrefix(fmt.Sprintf("2001:db8:%x::/56", 0x8000+n))
	}
	return r
}

// leases returns n leases, from the number first on.
func (l *sqlLab) leases(first, n int) (all []sqlLease) {
	for i := range n {
		all = append(all, l.lease(first+i))
	}
	return all
}

var sqlKeaRelease struct {
	sync.Once
	number int
}

func (l *sqlLab) keaRelease() int {
	sqlKeaRelease.Do(func() { sqlKeaRelease.number = leasetest.FindKea(l.t).Release })
	return sqlKeaRelease.number
}

// key returns the address of a lease as SQL.
func (l *sqlLab) key(r sqlLease) string {
	switch a := r.prefix.Addr(); {
	case a.Is4():
		return fmt.Sprint(binary.BigEndian.Uint32(a.AsSlice()))
	case !l.isPostgres() && l.keaRelease() >= 204:
		return l.octets(a.AsSlice())
	default:
		return "'" + a.String() + "'"
	}
}

func (l *sqlLab) octets(b []byte) string {
	return fmt.Sprintf(l.pick(`'\x%x'`, "x'%x'", "x'%x'"), b)
}

// columns returns the names and the values of a row, as Kea writes them. The first is the address.
func (l *sqlLab) columns(r sqlLease) (names, values []string) {
	add := func(name string, value any) { names, values = append(names, name), append(values, fmt.Sprint(value)) }
	expire, context := r.transaction, "NULL"
	if r.valid != binding.Infinity {
		expire += int64(r.valid)
	}
	if r.context != "" {
		context = "'" + r.context + "'"
	}
	add("address", l.key(r))
	add("valid_lifetime", r.valid)
	add("expire", fmt.Sprintf("%s(%d)", l.pick("to_timestamp", "from_unixtime", "from_unixtime"), expire))
	add("subnet_id", 1)
	add("fqdn_fwd", false)
	add("fqdn_rev", false)
	add("hostname", "''")
	add("state", r.state)
	add("user_context", context)
	if l.ipv4 {
		add("hwaddr", l.octets(r.client))
		return names, values
	}
	kind := binding.PD
	if r.prefix.IsSingleIP() {
		kind = binding.NA
	}
	add("duid", l.octets(r.client))
	add("pref_lifetime", r.valid)
	add("lease_type", uint8(kind))
	add("prefix_len", r.prefix.Bits())
	if l.isPostgres() {
		add("iaid", int32(r.iaid))
	} else {
		add("iaid", r.iaid)
	}
	return names, values
}

// insert returns one statement that inserts the leases.
func (l *sqlLab) insert(leases ...sqlLease) string {
	var names, values, rows []string
	for _, r := range leases {
		names, values = l.columns(r)
		rows = append(rows, "("+strings.Join(values, ", ")+")")
	}
	return "INSERT INTO LEASES (" + strings.Join(names, ", ") + ") VALUES " + strings.Join(rows, ", ")
}

// update returns the statement that replaces the row with the address of r.
func (l *sqlLab) update(r sqlLease) string {
	names, values := l.columns(r)
	for i := range names {
		values[i] = names[i] + " = " + values[i]
	}
	return "UPDATE LEASES SET " + strings.Join(values[1:], ", ") + " WHERE " + values[0]
}

func (l *sqlLab) delete(r sqlLease) string { return "DELETE FROM LEASES WHERE address = " + l.key(r) }

// sqlClient is a connection that stays open between statements.
type sqlClient struct {
	lab    *sqlLab
	in     io.Writer
	out    *bufio.Scanner
	errors logtest.Buffer
}

func (l *sqlLab) connect() *sqlClient {
	l.t.Helper()
	cmd, c := l.db.Client(), &sqlClient{lab: l}
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	c.in, c.out, cmd.Stderr = in, bufio.NewScanner(out), &c.errors
	errtest.Must(l.t, cmp.Or(errIn, errOut, cmd.Start()))
	hangs := time.AfterFunc(waittest.Timeout, func() { _ = cmd.Process.Kill() }) // sql then fails the test
	l.t.Cleanup(func() {
		_, _ = in.Close(), cmd.Wait() // sql has reported each error
		hangs.Stop()
	})
	return c
}

// sql is like sqlLab.sql. It returns as soon as the server has answered.
func (c *sqlClient) sql(statements ...string) {
	c.lab.t.Helper()
	_, err := io.WriteString(c.in, c.lab.join(statements)+"SELECT 'done';\n")
	for err == nil && c.out.Scan() {
		if c.out.Text() == "done" {
			return
		}
	}
	c.lab.t.Fatalf("%.200q: the client has ended: %v %s", statements, err, &c.errors)
}

// restart starts the server again with other settings.
func (l *sqlLab) restart(settings ...string) {
	l.t.Helper()
	l.db.Stop()
	l.db.Settings = settings
	l.db.Start()
}
