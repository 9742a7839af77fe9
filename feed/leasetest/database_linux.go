package leasetest

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/porttest"
)

// The programs of a Database.
const (
	PostgreSQL = "PostgreSQL"
	MariaDB    = "MariaDB"
	MySQL      = "MySQL"
)

// DatabasePassword is the password of the users kea and leasehold.
const DatabasePassword = "for this test"

// databasePatience only ends a test that hangs.
const databasePatience = 3 * time.Minute

// Database is a real SQL server with Kea's schema in the database "kea". It needs root. Set the exported fields, and call Create.
type Database struct {
	Program   string
	Namespace string         // the network namespace to run in; empty: the test's own
	Address   netip.AddrPort // zero: a free port of loopback
	// Settings are options of the server, such as "wal_level=replica". They come after those that the agent needs, so they can undo them.
	Settings []string

	Dir string // Create sets it. It has the folder data, and the file log

	tb     testing.TB
	server *exec.Cmd
	ended  chan struct{}
}

// Create starts a new server, with the users kea and leasehold and all that the manual asks for. It skips the test if the program is missing.
// The server ends with the test.
func (d *Database) Create(tb testing.TB) *Database {
	tb.Helper()
	d.makeFolder(tb)
	schema, setup := "mysql", `CREATE USER kea IDENTIFIED BY '%[1]s'; GRANT ALL ON kea.* TO kea; CREATE USER leasehold IDENTIFIED BY '%[1]s';
		GRANT SELECT ON kea.lease4 TO leasehold; GRANT SELECT ON kea.lease6 TO leasehold; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO leasehold;`
	switch d.Program {
	case PostgreSQL:
		d.run(d.command("initdb", "--pgdata=data", "--no-sync", "--username=kea", "--auth-local=trust", "--auth-host=scram-sha-256", "--encoding=UTF8", "--locale=C"))
		d.run(exec.Command("sh", "-c", `echo 'host all,replication all all scram-sha-256' >>"$0"`, filepath.Join(d.Dir, "data", "pg_hba.conf")))
		schema, setup = "pgsql", `ALTER ROLE kea PASSWORD '%[1]s'; CREATE ROLE leasehold LOGIN REPLICATION PASSWORD '%[1]s';
			GRANT SELECT ON lease4, lease6, schema_version TO leasehold; CREATE PUBLICATION leasehold FOR TABLE lease4, lease6;`
	case MariaDB:
		d.run(d.command("mariadb-install-db", append(d.listFiles(), "--skip-test-db", "--skip-name-resolve")...))
	case MySQL:
		d.run(d.command("mysqld", append(d.listFiles(), "--initialize-insecure")...))
		setup += " GRANT LOCK TABLES ON kea.* TO leasehold;"
	}
	d.Start()
	d.run(d.connect("", "CREATE DATABASE kea"))
	script, err := os.ReadFile(FindKea(tb).Schema(schema))
	errtest.Must(tb, err)
	d.SQL(string(script))
	d.SQL(fmt.Sprintf(setup, DatabasePassword))
	return d
}

// CopyFrom makes a server from the files of another, which must be stopped. It does not start it. The copy has the program and the users of the
// other; for MariaDB and MySQL, give it a server_id of its own in Settings.
func (d *Database) CopyFrom(other *Database) *Database {
	d.Program = other.Program
	d.makeFolder(other.tb)
	d.run(exec.Command("cp", "-a", filepath.Join(other.Dir, "data"), d.Dir))
	errtest.Must(d.tb, os.RemoveAll(filepath.Join(d.Dir, "data", "auto.cnf"))) // MySQL's identity
	return d
}

func (d *Database) makeFolder(tb testing.TB) {
	tb.Helper()
	d.tb = tb
	if _, err := exec.LookPath(d.findProgram(d.nameServer())); err != nil || os.Geteuid() != 0 {
		tb.Skipf("needs root, and %s", d.Program)
	}
	if !d.Address.IsValid() {
		d.Address = porttest.Reserve(tb)
	}
	var err error
	d.Dir, err = os.MkdirTemp("", "sql") // short: a socket's path has at most 107 octets
	errtest.Must(tb, err)
	tb.Cleanup(func() {
		if d.Kill(); tb.Failed() {
			log := d.ReadLog()
			tb.Logf("%s at %v logged:\n%s", d.Program, d.Address, log[max(0, len(log)-12000):])
		}
		errtest.Must(tb, os.RemoveAll(d.Dir))
	})
	d.run(exec.Command("chown", "nobody", d.Dir))
}

func (d *Database) nameServer() string {
	return map[string]string{PostgreSQL: "postgres", MariaDB: "mariadbd", MySQL: "mysqld"}[d.Program]
}

// findProgram returns the path of a program. MySQL's folder is in the variable LEASEHOLD_MYSQL, because MariaDB has programs of the same names.
func (d *Database) findProgram(name string) string {
	switch found, _ := filepath.Glob("/usr/lib/postgresql/*/bin"); { // the pattern is good
	case d.Program == PostgreSQL && len(found) > 0:
		return filepath.Join(slices.Max(found), name)
	case d.Program == MySQL:
		return filepath.Join(cmp.Or(os.Getenv("LEASEHOLD_MYSQL"), "/nonexistent"), name)
	}
	return name
}

// command returns a program of the server, which runs in its folder as the user nobody, and ends with the test's process.
func (d *Database) command(program string, args ...string) *exec.Cmd {
	line := append([]string{"setpriv", "--pdeathsig=SIGKILL", "--reuid=nobody", "--regid=nogroup", "--clear-groups", d.findProgram(program)}, args...)
	if d.Namespace != "" {
		line = append([]string{"nsenter", "--net=/run/netns/" + d.Namespace}, line...)
	}
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir = d.Dir
	return cmd
}

// listFiles returns the options of MariaDB and MySQL about their files. They wait for no disk, because only their processes are killed.
func (d *Database) listFiles() []string {
	options := []string{"--no-defaults", "--datadir=" + filepath.Join(d.Dir, "data"), "--innodb-flush-log-at-trx-commit=2", "--sync-binlog=0"}
	options = append(options, "--tmpdir="+d.Dir) // a server that starts deletes all temporary tables in that folder
	if d.Program == MariaDB {
		return append(options, "--innodb-log-file-size=32M", "--debug-no-sync")
	}
	return options
}

// Start starts the server, and waits until it answers.
func (d *Database) Start() {
	d.tb.Helper()
	port, host := strconv.Itoa(int(d.Address.Port())), d.Address.Addr().String()
	args := []string{"-D", "data", "-k", d.Dir, "-h", host, "-p", port, "--fsync=off", "--wal_level=logical"}
	if d.Program != PostgreSQL {
		args = append(d.listFiles(), "--socket="+filepath.Join(d.Dir, "socket"), "--bind-address="+host, "--port="+port, "--skip-name-resolve",
			"--log-bin=binlog", "--binlog-format=ROW", "--log-bin-trust-function-creators", "--loose-mysqlx=0")
	}
	for _, s := range d.Settings {
		args = append(args, "--"+s)
	}
	log, err := os.OpenFile(filepath.Join(d.Dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	errtest.Must(d.tb, err)
	defer log.Close() // the server has its own descriptor
	server, ended := d.command(d.nameServer(), args...), make(chan struct{})
	server.Stdout, server.Stderr = log, log
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the server is killed when the thread ends that has started it, and netlab ends the threads that it gets
		defer runtime.UnlockOSThread()
		started <- server.Start()
		_ = server.Wait() // Kill and Stop wait for it
		close(ended)
	}()
	errtest.Must(d.tb, <-started)
	d.server, d.ended = server, ended
	ticks := time.NewTicker(50 * time.Millisecond)
	defer ticks.Stop()
	for timeout := time.After(databasePatience); d.connect("", "SELECT 1").Run() != nil; {
		select {
		case <-ticks.C:
		case <-ended:
			d.tb.Fatalf("%s has ended: %v", d.Program, server.ProcessState)
		case <-timeout:
			d.tb.Fatalf("%s does not answer", d.Program)
		}
	}
}

// Stop shuts the server down in good order. It does nothing if the server does not run.
func (d *Database) Stop() { d.end(syscall.SIGINT, syscall.SIGTERM) }

// Kill ends the server like a crash. It does nothing if the server does not run.
func (d *Database) Kill() { d.end(syscall.SIGQUIT, syscall.SIGKILL) }

func (d *Database) end(postgres, others syscall.Signal) {
	if d.server == nil {
		return
	}
	if d.Program == PostgreSQL {
		others = postgres
	}
	_ = d.server.Process.Signal(others) // it may have ended
	<-d.ended
	d.server = nil
}

// PID returns the process of the running server.
func (d *Database) PID() int { return d.server.Process.Pid }

// ReadLog returns what the server has logged.
func (d *Database) ReadLog() string {
	log, _ := os.ReadFile(filepath.Join(d.Dir, "log")) // there is none before the first start
	return string(log)
}

// Client returns the command of a client that runs the statements of its standard input in Kea's database, as the administrator.
func (d *Database) Client() *exec.Cmd { return d.connect("kea", "") }

func (d *Database) connect(database, statements string) (cmd *exec.Cmd) {
	if d.Program == PostgreSQL {
		cmd = exec.Command(d.findProgram("psql"), "-XqAt", "--set=ON_ERROR_STOP=1", "-h", d.Dir, "-p", strconv.Itoa(int(d.Address.Port())), "-U", "kea",
			cmp.Or(database, "postgres"))
	} else {
		cmd = exec.Command("mariadb", "--no-defaults", "--skip-column-names", "--unbuffered", "--user=root", "--socket="+filepath.Join(d.Dir, "socket"),
			"--database="+cmp.Or(database, "mysql"))
	}
	if statements != "" {
		cmd.Stdin = strings.NewReader(statements)
	}
	return cmd
}

// SQL runs statements in Kea's database as the administrator, and returns what they print.
func (d *Database) SQL(statements string) string {
	d.tb.Helper()
	return d.run(d.connect("kea", statements))
}

func (d *Database) run(cmd *exec.Cmd) string {
	d.tb.Helper()
	var errors strings.Builder
	cmd.Stderr = &errors
	runtime.LockOSThread() // as in Start: the program must not lose the thread that has started it
	defer runtime.UnlockOSThread()
	out, err := cmd.Output()
	if err != nil {
		d.tb.Fatalf("%v: %v: %s%s", cmd, err, out, &errors)
	}
	return strings.TrimSpace(string(out))
}

// URL returns the agent's URL for this server, and for further ones. It has no password.
func (d *Database) URL(more ...*Database) string {
	scheme, hosts := "mysql", d.Address.String()
	if d.Program == PostgreSQL {
		scheme = "postgres"
	}
	for _, other := range more {
		hosts += "," + other.Address.String()
	}
	return scheme + "://leasehold@" + hosts + "/kea"
}

// WritePassword returns the path of a file with DatabasePassword.
func (d *Database) WritePassword() string {
	path := filepath.Join(d.tb.TempDir(), "password")
	errtest.Must(d.tb, os.WriteFile(path, []byte(DatabasePassword+"\n"), 0o600))
	return path
}

// LeaseDatabase returns the "lease-database" of a Kea that uses the server, and that outlasts its restarts. Kea 3 also needs Kea.DatabaseHooks.
func (d *Database) LeaseDatabase() map[string]any {
	kind := "mysql"
	if d.Program == PostgreSQL {
		kind = "postgresql"
	}
	return map[string]any{"type": kind, "name": "kea", "user": "kea", "password": DatabasePassword, "host": d.Address.Addr().String(),
		"port": d.Address.Port(), "max-reconnect-tries": 100000, "reconnect-wait-time": 300}
}

// DatabaseHooks returns the hook libraries that this Kea needs for a database.
func (k Kea) DatabaseHooks(d *Database) []string {
	switch {
	case k.Release < 207:
		return nil
	case d.Program == PostgreSQL:
		return []string{k.Hook("pgsql")}
	}
	return []string{k.Hook("mysql")}
}

// Copy is CopyFrom for tests that run in parallel: the copy belongs to tb, and has these Settings.
func (d *Database) Copy(tb testing.TB, settings ...string) *Database {
	tb.Helper()
	return (&Database{Settings: settings}).CopyFrom(&Database{Program: d.Program, Dir: d.Dir, tb: tb})
}

// LendTo reports the server's errors to a subtest, until that ends. Such subtests must not run in parallel.
func (d *Database) LendTo(tb testing.TB) {
	owner := d.tb
	d.tb = tb
	tb.Cleanup(func() { d.tb = owner })
}
