package database_test

import (
	"strings"
	"sync"
)

// sqlMemoryCases are about changes that the log does not show row by row.
var sqlMemoryCases = []sqlCase{
	{name: "TRUNCATE", run: func(l *sqlLab) { sqlWipe(l, l.truncate()) }, ipv4: true},
	{name: "a DELETE of all rows", run: func(l *sqlLab) { sqlWipe(l, "DELETE FROM LEASES") }, ipv4: true},
	{name: "TRUNCATE while the agent is away", run: sqlTruncateUnseen, ipv4: true},
	{name: "DELETE while the agent is away", run: sqlDeleteUnseen, ipv4: true},
	{name: "the other family's table is emptied", run: sqlOtherTable},
	{name: "a column is added", run: sqlColumnAdded, ipv4: true},
	{name: "a column is dropped", run: sqlColumnDropped, ipv4: true},
	{name: "the server restarts", run: sqlRestart},
}

// truncate returns the statement that empties the table. In newer schemas, other tables refer to lease6.
func (l *sqlLab) truncate() string {
	if l.isPostgres() {
		return "TRUNCATE LEASES CASCADE"
	}
	return "SET foreign_key_checks = 0; TRUNCATE LEASES"
}

func sqlWipe(l *sqlLab, statement string) {
	leases := l.leases(1, 6)
	a := l.start(leases[:5]...)
	before := a.memory()
	l.sql(statement, l.insert(leases[5]))
	if a.mustProve(leases...); a.memory() == before {
		l.t.Error("the memory is the same")
	}
}

func sqlTruncateUnseen(l *sqlLab) {
	leases := l.leases(1, 3)
	a := l.start(leases[:2]...)
	a.stop()
	before := a.memory()
	l.sql(l.truncate(), l.insert(leases[2]))
	if l.launch(l.config(), a.sink).mustProve(leases...); a.memory() == before {
		l.t.Error("the memory is the same")
	}
}

func sqlDeleteUnseen(l *sqlLab) {
	leases := l.leases(1, 3)
	a := l.start(leases...)
	a.stop()
	before := a.memory()
	l.sql(l.delete(leases[0]))
	if l.launch(l.config(), a.sink).mustProve(leases[1:]...); a.memory() != before {
		l.t.Error("the memory has changed")
	}
}

func sqlOtherTable(l *sqlLab) {
	other := *l
	other.ipv4 = true
	a := l.start()
	other.sql(other.insert(other.leases(1, 5)...), "DELETE FROM LEASES", "TRUNCATE LEASES")
	r := l.lease(1)
	l.sql(l.insert(r))
	a.mustProve(r)
	a.mustKeepSession()
}

// sqlColumnAdded: in the binary log, a new first column moves all others.
func sqlColumnAdded(l *sqlLab) {
	leases := l.leases(1, 2)
	a := l.start(leases[0])
	l.sql("ALTER TABLE LEASES ADD COLUMN extra INT" + l.pick("", " FIRST", " FIRST"))
	l.undo("ALTER TABLE LEASES DROP COLUMN extra")
	l.sql(l.insert(leases[1]))
	a.mustProve(leases...)
	if c := a.Condition(); c.Refused != 0 || c.Trouble != "" {
		l.t.Errorf("condition %+v", c)
	}
}

func sqlColumnDropped(l *sqlLab) {
	leases := l.leases(1, 2)
	a := l.start(leases[0])
	l.sql("ALTER TABLE LEASES DROP COLUMN fqdn_rev")
	restore := sync.OnceFunc(func() { l.sql("ALTER TABLE LEASES ADD COLUMN fqdn_rev BOOLEAN") })
	l.t.Cleanup(restore)
	if !a.look().Began.IsZero() {
		l.t.Error("the next look proves something")
	}
	a.mustRefuse("has no column fqdn_rev")
	a.mustHave(leases[0])
	restore()
	l.sql(l.insert(leases[1]))
	a.mustProve(leases...)
}

// sqlRestart: a restart is no failover.
func sqlRestart(l *sqlLab) {
	leases := l.leases(1, 2)
	a := l.start(leases[0])
	l.db.Stop()
	a.mustRefuse("cannot read Kea's database")
	l.db.Start()
	l.sql(l.insert(leases[1]))
	a.mustProve(leases...)
	if c := a.Condition(); a.sink.Seen().Begun.Lost || c.Trouble != "" || strings.Contains(c.Notice, "database") {
		l.t.Errorf("statement %+v, condition %+v", a.sink.Seen().Begun, c)
	}
}

var sqlStallCases = []sqlCase{{name: "the agent leaves the server while the cluster stalls", run: sqlStall}}

func sqlStall(l *sqlLab) {
	leases := l.leases(1, 300) // more commits than the agent can queue
	a := l.start()
	l.awaitReaders(1)
	a.sink.stall.Lock()
	resume := sync.OnceFunc(a.sink.stall.Unlock)
	defer resume()
	var commits []string
	for _, r := range leases {
		commits = append(commits, l.insert(r))
	}
	l.sql(commits...)
	a.mustRefuse("the cluster takes no changes")
	l.awaitReaders(0)
	a.mustRefuse("the cluster takes no changes")
	resume()
	a.mustProve(leases...)
}
