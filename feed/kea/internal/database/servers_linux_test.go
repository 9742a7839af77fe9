package database_test

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// sqlServerCases have two servers each.
var sqlServerCases = []sqlCase{
	{name: "a switchover", run: sqlSwitchover},
	{name: "a failover after a crash", run: sqlFailover},
	{name: "a backup takes the server's place", run: sqlRestore},
	{name: "a replica that takes writes", run: sqlWritableReplica, programs: onBinlog},
	{name: "Kea names another server", run: sqlKeaMoves},
	{name: "Kea names another server of the URL", run: sqlKeaMovesInURL},
	{name: "a wipe during the first list", run: sqlEarlyWipe, programs: onMariaDB},
	{name: "a later snapshot needs a new password", run: sqlNewPassword},
	{name: "a later snapshot waits", run: sqlSnapshotWaits, programs: onPostgres},
	{name: "a server in doubt hands over", run: sqlHandoverInDoubt, programs: onBinlog},
	{name: "any standby is synchronous", run: sqlSynchronousStandby, programs: onPostgres},
}

// startPair starts a primary, and a read-only replica of it.
func (l *sqlLab) startPair() (primary, replica *sqlLab) {
	l.t.Helper()
	primary = l.startServer()
	address := primary.db.Address
	if l.isPostgres() {
		return primary, primary.startStandby()
	}
	replica = l.startServer("server-id=2", "read-only", "log-slave-updates")
	file, offset := primary.findEnd()
	follow := l.pick("", "CHANGE MASTER TO MASTER_HOST = '%v', MASTER_PORT = %d, MASTER_USER = 'leasehold', MASTER_PASSWORD = '%s', "+
		"MASTER_LOG_FILE = '%s', MASTER_LOG_POS = %s", "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '%v', SOURCE_PORT = %d, SOURCE_USER = 'leasehold', "+
		"SOURCE_PASSWORD = '%s', SOURCE_LOG_FILE = '%s', SOURCE_LOG_POS = %s, GET_SOURCE_PUBLIC_KEY = 1")
	replica.sql(fmt.Sprintf(follow, address.Addr(), address.Port(), leasetest.DatabasePassword, file, offset), "START REPLICA")
	return primary, replica
}

// startStandby starts a standby of PostgreSQL, whose application_name is "standby".
func (l *sqlLab) startStandby() *sqlLab {
	l.t.Helper()
	db := l.original.Copy(l.t, "wal_receiver_status_interval=1",
		fmt.Sprintf("primary_conninfo=host=%s port=%d user=kea application_name=standby", l.db.Dir, l.db.Address.Port()))
	errtest.Must(l.t, os.WriteFile(filepath.Join(db.Dir, "data", "standby.signal"), nil, 0o644))
	db.Start()
	l.await("SELECT state FROM pg_stat_replication WHERE application_name = 'standby'", "streaming")
	return l.at(db)
}

// promote makes a replica the primary.
func (l *sqlLab) promote() {
	l.t.Helper()
	const binlog = "STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = 0"
	l.sql(l.pick("SELECT pg_promote()", binlog, binlog))
}

// sqlSwitchover: a server that stops in good order has sent its whole log.
func sqlSwitchover(l *sqlLab) {
	primary, replica := l.startPair()
	alone := l.launch(replica.config(), newSQLSink())
	alone.mustRefuse(l.pick("standby", "read-only", "read-only"))
	alone.stop()

	leases := l.leases(1, 3)
	a := l.launch(replica.config(primary.db), newSQLSink()) // the first host is the wrong one
	before, memory := a.mustProve(), a.memory()
	primary.sql(l.insert(leases[:2]...))
	replica.await("SELECT count(*) FROM LEASES", "2")
	if l.isPostgres() {
		primary.db.Stop()
	} else {
		primary.sql("SET GLOBAL read_only = 1")
	}
	a.mustRefuse("cannot read Kea's database")
	replica.promote()
	a.mustProve(leases[:2]...) // also before the new server has a lease of its own
	replica.sql(l.insert(leases[2]))
	if after := a.mustProve(leases...); after.Database == before.Database || a.memory() == memory {
		l.t.Error("the new server has the identity or the memory of the old one")
	}
	if notice := a.Condition().Notice; a.sink.Seen().Begun.Lost || !strings.Contains(notice, "has read all leases of the old server") {
		l.t.Errorf("statement %+v, notice %q", a.sink.Seen().Begun, notice)
	}
}

// sqlFailover: the lease that only the agent has got stays, and there may be others that nobody has got.
func sqlFailover(l *sqlLab) {
	primary, replica := l.startPair()
	leases := l.leases(1, 3)
	a := l.launch(primary.config(replica.db), newSQLSink())
	primary.sql(l.insert(leases[0]))
	replica.await("SELECT count(*) FROM LEASES", "1")
	replica.db.Stop()
	primary.sql(l.insert(leases[1]))
	if a.mustProve(leases[:2]...); a.sink.Seen().Begun.Lost {
		l.t.Error("the first resync reports a loss")
	}
	primary.db.Kill()
	a.mustRefuse("cannot read Kea's database")
	replica.db.Start()
	replica.promote()
	if replica.sql(l.insert(leases[2])); replica.sql("SELECT count(*) FROM LEASES") != "2" {
		l.t.Fatal("the failover has lost no lease")
	}
	a.mustProve(leases...)
	if notice := a.Condition().Notice; !a.sink.Seen().Begun.Lost || !strings.Contains(notice, "had a failover") || !strings.Contains(notice, "that nobody has") {
		l.t.Errorf("statement %+v, notice %q", a.sink.Seen().Begun, notice)
	}
	primary.db.Start() // the old primary does not know that it was replaced
	l.launch(primary.config(replica.db), newSQLSink()).mustRefuse("take writes, and neither follows the other")
	a.mustProve(leases...)
	replica.db.Stop() // now only the old primary takes writes
	a.mustRefuse(l.pick("the primary from before a failover", "was replaced in a failover", "was replaced in a failover"))
	replica.db.Start()
	if !l.isPostgres() {
		replica.sql("SET GLOBAL read_only = 0")
	}
	a.mustRefuse("take writes, and neither follows the other")
	primary.db.Stop()
	replica.sql(l.insert(l.lease(4)))
	waittest.Until(l.t, "the next lease arrives", func() bool { return len(a.sink.Seen().Leases) == 4 })
}

// sqlRestore: the backup has the address of the server, and except with MySQL its identity. But its log is shorter.
func sqlRestore(l *sqlLab) {
	l = l.startServer()
	leases := l.leases(1, 300)
	a, backup := l.start(leases...), l.original.Copy(l.t)
	l.db.Kill()
	backup.Address = l.db.Address
	backup.Start()
	a.awaitResyncs(2)
	a.mustProve(leases...)
	if notice := a.Condition().Notice; !a.sink.Seen().Begun.Lost || !strings.Contains(notice, l.pick("older state", "older state", "is another server now")) {
		l.t.Errorf("statement %+v, notice %q", a.sink.Seen().Begun, notice)
	}
}

// sqlWritableReplica: such a server may be behind the one that Kea writes to. But of two that follow each other, Kea writes to one.
func sqlWritableReplica(l *sqlLab) {
	const trouble = "is or was a replica"
	primary, replica := l.startPair()
	replica.sql("SET GLOBAL read_only = 0")
	leases := l.leases(1, 3)
	primary.sql(l.insert(leases[0]))
	replica.await("SELECT count(*) FROM LEASES", "1")
	a := l.launch(replica.config(), newSQLSink())
	a.awaitResyncs(1)
	a.mustRefuse(trouble)

	l.launch(replica.config(primary.db), newSQLSink()).mustProve(leases[0]) // it prefers the primary

	replica.sql("STOP REPLICA") // it is as far behind as it gets
	stopped := l.launch(replica.config(), newSQLSink())
	stopped.awaitResyncs(1)
	stopped.mustRefuse(trouble)
	replica.sql("START REPLICA")

	replica.sql(l.insert(leases[1]))
	a.mustProve(leases[:2]...)
	primary.sql(l.insert(leases[2]))
	a.mustRefuse(trouble)
	waittest.Until(l.t, "the lease arrives all the same", func() bool { return len(a.sink.Seen().Leases) == 3 })
	replica.sql(l.insert(l.lease(4))) // one Kea writes here, but the other may still write there
	waittest.Until(l.t, "the next lease arrives", func() bool { return len(a.sink.Seen().Leases) == 4 })
	a.mustRefuse(trouble)
}

// sqlSynchronousStandby: the agent would confirm commits that no standby has, and Kea would wait for it.
func sqlSynchronousStandby(l *sqlLab) {
	const trouble = "would become a synchronous standby"
	primary := l.startServer()
	a, leases := primary.start(), l.leases(1, 2)
	primary.awaitReaders(1)
	standby := primary.startStandby() // it connects after the agent, so the server prefers the agent
	name := func(standbys string) {
		primary.sql("ALTER SYSTEM SET synchronous_standby_names = '"+standbys+"'", "SELECT pg_reload_conf()")
		primary.await("SHOW synchronous_standby_names", standbys)
	}
	name("*")
	primary.connect().sql(l.insert(leases[0])) // it returns at the next report of the standby, after the agent has left
	a.mustRefuse(trouble)
	primary.await("SELECT application_name, sync_state FROM pg_stat_replication", "standby|sync")
	l.launch(primary.config(), newSQLSink()).mustRefuse(trouble)

	name("standby")
	primary.connect().sql(l.insert(leases[1]))
	a.mustProve(leases...)
	standby.db.Stop()
	a.mustProve(leases...) // the agent's own commits wait for no standby
}

// configureKea writes a configuration of Kea whose database is at the address.
func (l *sqlLab) configureKea(path string, at netip.AddrPort) {
	l.t.Helper()
	const form = `{"Dhcp6": {"store-extended-info": true, "lease-database": {"type": %q, "name": "kea", "host": "%v", "port": %d}}}`
	errtest.Must(l.t, os.WriteFile(path+".new", fmt.Appendf(nil, form, l.pick("postgresql", "mysql", "mysql"), at.Addr(), at.Port()), 0o600))
	errtest.Must(l.t, os.Rename(path+".new", path))
}

// configWithKea is like config, with the configuration of a Kea that uses the lab's server.
func (l *sqlLab) configWithKea(more ...*leasetest.Database) kea.ServerConfig {
	config := l.config(more...)
	config.KeaConfig = filepath.Join(l.t.TempDir(), "kea.conf")
	l.configureKea(config.KeaConfig, l.db.Address)
	return config
}

// sqlKeaMoves: only a lease in the log tells a proxy from another server.
func sqlKeaMoves(l *sqlLab) {
	l = l.startServer()
	config, other, r := l.configWithKea(), netip.MustParseAddrPort("192.0.2.9:7"), l.lease(1)
	both := fmt.Sprintf("at %v, but the agent reads %v", other, l.db.Address)
	running := l.launch(config, newSQLSink())
	running.mustProve()
	l.configureKea(config.KeaConfig, other)
	running.look()
	running.mustRefuse(both)
	started := l.launch(config, newSQLSink())
	started.awaitResyncs(1)
	started.mustRefuse(both)

	l.sql(l.insert(r))
	started.mustProve(r)
	running.look()
	running.mustRefuse(both)                // Kea may not have loaded its new file yet
	l.configureKea(config.KeaConfig, other) // the same address needs no second lease
	started.look()
	started.awaitResyncs(2)
	started.mustProve(r)
}

func sqlKeaMovesInURL(l *sqlLab) {
	primary, replica := l.startPair()
	config := primary.configWithKea(replica.db)
	a := l.launch(config, newSQLSink())
	a.mustProve()
	replica.promote()
	l.configureKea(config.KeaConfig, replica.db.Address)
	a.look()
	a.mustRefuse("but the agent reads " + primary.db.Address.String())
	primary.db.Stop()
	r := l.lease(1)
	replica.awaitReaders(1)
	replica.sql(l.insert(r))
	a.mustProve(r)
}

// sqlEarlyWipe: the ALTER begins a new session, whose list waits for the lock while its log goes on.
func sqlEarlyWipe(l *sqlLab) {
	l = l.startServer()
	leases := l.leases(1, 100)
	a, c := l.start(leases...), l.connect()
	c.sql("LOCK TABLES LEASES WRITE", "ALTER TABLE LEASES DISABLE KEYS")
	l.await("SELECT count(*) FROM information_schema.processlist WHERE info LIKE 'SELECT address%'", "1")
	c.sql("DELETE FROM LEASES", "DO SLEEP(0.1)", "UNLOCK TABLES")
	a.awaitResyncs(2)
	a.mustProve(leases...)
}

func sqlNewPassword(l *sqlLab) {
	l = l.startServer()
	config := l.configWithKea()
	a := l.launch(config, newSQLSink())
	a.mustProve()
	l.sql("ALTER USER leasehold " + l.pick("PASSWORD", "IDENTIFIED BY", "IDENTIFIED BY") + " 'second'")
	l.configureKea(config.KeaConfig, l.db.Address)
	a.mustProve()
	a.awaitTrouble("the last snapshot")
	errtest.Must(l.t, os.WriteFile(config.Database.PasswordFile, []byte("second"), 0o600))
	l.configureKea(config.KeaConfig, l.db.Address)
	a.mustProve()
	if a.awaitResyncs(2); a.Condition().Trouble != "" {
		l.t.Errorf("the trouble stays: %s", a.Condition().Trouble)
	}
}

// sqlSnapshotWaits: Kea's new links do not wait with it, and the attempts that are given up leave no slot.
func sqlSnapshotWaits(l *sqlLab) {
	l = l.startServer()
	config, c := l.configWithKea(), l.connect()
	a := l.launch(config, newSQLSink())
	a.mustProve()
	c.sql("BEGIN", "CREATE TABLE other (n int)")
	for range 4 {
		l.configureKea(config.KeaConfig, l.db.Address)
		a.mustProve()
		l.awaitReaders(2)
	}
	c.sql("COMMIT")
	a.awaitResyncs(2)
	l.awaitReaders(1)
}

// sqlHandoverInDoubt: the agent finds the better host just after its own has become read-only. That is no crash.
func sqlHandoverInDoubt(l *sqlLab) {
	primary, replica := l.startPair()
	config, c := primary.configWithKea(replica.db), primary.connect()
	l.configureKea(config.KeaConfig, replica.db.Address)
	replica.sql("SET GLOBAL read_only = 0")
	a := l.launch(config, newSQLSink())
	a.awaitResyncs(1)
	<-time.After(3500 * time.Millisecond) // the hosts are compared after 5 s, which must be within the 2 s that the session takes to end
	c.sql("SET GLOBAL read_only = 1")
	if a.awaitResyncs(2); a.sink.Seen().Begun.Lost {
		l.t.Error("the resync reports a loss")
	}
}
