package database_test

import (
	"crypto/rand"
	"fmt"
	"strings"

	"github.com/leasehold/leasehold/feed/leasetest"
)

var sqlPostgresCases = []sqlCase{
	{name: "synchronous_commit is off", run: sqlAsynchronousCommit, programs: onPostgres},
	{name: "the publication lacks the table", run: sqlUnpublished, programs: onPostgres, ipv4: true},
	{name: "the publication has lacked the table for a moment", run: sqlBrieflyUnpublished, programs: onPostgres},
	{name: "an UPDATE leaves out a large user_context", run: sqlLargeContext, programs: onPostgres},
	{name: "a transaction is open at the start", run: sqlOpenTransaction, programs: onPostgres},
}

// sqlAsynchronousCommit: such a commit is confirmed before it is in the part of the log that the server sends.
func sqlAsynchronousCommit(l *sqlLab) {
	a, c := l.start(), l.connect()
	c.sql("SET synchronous_commit = off")
	checkBarrier(c, a)
	a.mustKeepSession()
}

func sqlUnpublished(l *sqlLab) {
	const mend = "ALTER PUBLICATION leasehold SET TABLE lease4, lease6"
	leases := l.leases(1, 2)
	a := l.start(leases[0])
	l.undo(mend)
	l.sql("ALTER PUBLICATION leasehold DROP TABLE LEASES", l.insert(leases[1]))
	if !a.look().Began.IsZero() {
		l.t.Error("the next look proves something")
	}
	a.mustRefuse("lacks the table " + l.table())
	a.mustHave(leases[0])
	l.sql(mend)
	a.mustProve(leases...)
}

// sqlBrieflyUnpublished uses one transaction, so that no look can come between its steps.
func sqlBrieflyUnpublished(l *sqlLab) {
	a := l.start()
	var leases []sqlLease
	for _, change := range [][2]string{{"DROP TABLE LEASES", "ADD TABLE LEASES"}, {"SET (publish = 'delete')", "SET (publish = 'insert, update, delete, truncate')"}} {
		r := l.lease(1 + len(leases))
		leases = append(leases, r)
		l.sql("BEGIN", "ALTER PUBLICATION leasehold "+change[0], l.insert(r), "ALTER PUBLICATION leasehold "+change[1], "COMMIT")
		a.mustProve(leases...)
	}
}

func sqlLargeContext(l *sqlLab) {
	var filler strings.Builder // random, so that the server cannot compress it, and stores it outside the row
	for filler.Len() < 20000 {
		filler.WriteString(rand.Text())
	}
	r := l.lease(1)
	r.context = `{"note": "` + filler.String() + `", "ISC": {"relays": [{"hop": 0, "link": "2001:db8:ffff::1", "peer": "fe80::1", "options": "0x00120002ABCD"}]}}`
	a := l.start(r)
	l.sql("UPDATE LEASES SET expire = expire + interval '10 seconds'")
	r.transaction += 10
	a.mustProve(r)
	a.mustKeepSession()
	if relays := a.sink.Seen().Leases[r.prefix].GetRelays(); len(relays) != 1 || fmt.Sprintf("%x", relays[0].GetOptions()) != "00120002abcd" {
		l.t.Errorf("the lease has the relays %v", relays)
	}
}

// sqlOpenTransaction: only MariaDB gives a snapshot with its position while a transaction has written.
func sqlOpenTransaction(l *sqlLab) {
	leases := l.leases(1, 2)
	l.sql(l.insert(leases[0]))
	c := l.connect()
	c.sql("BEGIN", l.insert(leases[1]))
	a := l.launch(l.config(), newSQLSink())
	if l.db.Program == leasetest.MariaDB {
		a.mustProve(leases[0])
	} else {
		a.mustRefuse(l.pick("is still open", "", "never free of open transactions"))
	}
	if l.isPostgres() {
		a.mustRefuse("process " + l.sql("SELECT pid FROM pg_stat_activity WHERE state = 'idle in transaction' AND backend_xid IS NOT NULL") + " in the database kea")
	}
	c.sql("COMMIT")
	a.mustProve(leases...)
	a.stop()
	l.awaitReaders(0)
}
