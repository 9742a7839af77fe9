package database_test

import (
	"strings"
)

var sqlBinlogCases = []sqlCase{
	{name: "a connection logs statements", run: sqlStatementFormat, programs: onBinlog, ipv4: true},
	{name: "a connection logs parts of rows", run: sqlMinimalImage, programs: onBinlog},
	{name: "the table has a hidden column", run: sqlHiddenColumn, programs: onMariaDB},
	{name: "the server logs statements, or parts of rows", run: sqlWrongFormat, programs: onBinlog},
	{name: "statements of other databases", run: sqlOtherStatements, programs: onBinlog},
	{name: "compressed events", run: sqlCompressed, programs: onBinlog},
	{name: "the log rotates", run: sqlRotation, programs: onBinlog},
	{name: "the log is reset", run: sqlReset, programs: onBinlog},
	{name: "a transaction is open at the start", run: sqlOpenTransaction, programs: onBinlog},
	{name: "a filter hides the database", run: sqlFilters, programs: onBinlog},
}

// sqlStatementFormat: a connection keeps the format that it began with, whatever the server's variable says now.
func sqlStatementFormat(l *sqlLab) {
	leases := l.leases(1, 2)
	a := l.start(leases[0])
	l.sql("SET SESSION binlog_format = STATEMENT", l.insert(leases[1]))
	a.mustProve(leases...) // by a new snapshot
	a.awaitTrouble("binlog_format = ROW")
	a.awaitTrouble("pt-table-checksum")
}

// sqlHiddenColumn: MariaDB keeps the hash of a unique text in a column that only the log shows.
func sqlHiddenColumn(l *sqlLab) {
	l.sql("ALTER TABLE LEASES ADD note TEXT UNIQUE")
	l.undo("ALTER TABLE LEASES DROP note")
	a, r := l.start(), l.lease(1)
	l.sql(l.insert(r))
	a.mustProve(r) // by a new snapshot
	a.awaitTrouble("anew, because the table lease6 was altered, or has hidden columns")
}

func sqlMinimalImage(l *sqlLab) {
	r := l.lease(1)
	a := l.start(r)
	r.valid++
	l.sql("SET SESSION binlog_row_image = MINIMAL", "UPDATE LEASES SET valid_lifetime = valid_lifetime + 1, expire = expire + INTERVAL 1 SECOND")
	a.mustProve(r) // by a new snapshot
	a.awaitTrouble("binlog_row_image = FULL")
}

func sqlWrongFormat(l *sqlLab) {
	const mend = "SET GLOBAL binlog_format = ROW, GLOBAL binlog_row_image = FULL"
	l.undo(mend)
	l.sql("SET GLOBAL binlog_format = STATEMENT, GLOBAL binlog_row_image = MINIMAL")
	a := l.launch(l.config(), newSQLSink())
	a.mustRefuse("binlog_format is STATEMENT")
	a.mustRefuse("binlog_row_image is MINIMAL")
	l.sql(mend)
	a.mustProve()
}

func sqlOtherStatements(l *sqlLab) {
	a, r := l.start(), l.lease(1)
	l.undo("DROP DATABASE IF EXISTS shop")
	l.sql("USE mysql", "CREATE DATABASE shop", "USE shop", "CREATE TABLE lease6 (n INT PRIMARY KEY)", "INSERT INTO lease6 VALUES (1)",
		"SET SESSION binlog_format = STATEMENT", "INSERT INTO lease6 VALUES (2)", "TRUNCATE lease6")
	l.sql(l.insert(r))
	a.mustProve(r)
	a.mustKeepSession()
}

func sqlCompressed(l *sqlLab) {
	compress, event := l.pick("", "SET GLOBAL log_bin_compress = ", "SET GLOBAL binlog_transaction_compression = "), l.pick("", "compressed", "Transaction_payload")
	leases := l.leases(1, 4)
	for i := range leases {
		leases[i].context = `{"note": "` + strings.Repeat("x", 1000) + `"}`
	}
	l.undo(compress + "OFF")
	l.sql(compress+"ON", "FLUSH BINARY LOGS")
	a := l.start()
	changed := leases[1]
	changed.valid++
	l.sql(l.insert(leases...), l.delete(leases[0]), l.update(changed))
	a.mustProve(changed, leases[2], leases[3])
	a.mustKeepSession()
	if file, _ := l.findEnd(); !strings.Contains(l.sql("SHOW BINLOG EVENTS IN '"+file+"'"), event) {
		l.t.Error("the server has compressed no event")
	}
}

// findEnd returns the end of the binary log.
func (l *sqlLab) findEnd() (file, offset string) {
	fields := strings.Fields(l.sql(l.pick("", "SHOW MASTER STATUS", "SHOW BINARY LOG STATUS")))
	return fields[0], fields[1]
}

// sqlRotation: the offsets of a new file are lower than those of the old one.
func sqlRotation(l *sqlLab) {
	a, c := l.start(), l.connect()
	leases := checkBarrier(c, a)
	for range 3 {
		c.sql("FLUSH BINARY LOGS")
		a.mustProve(leases...)
		more := l.leases(1+len(leases), 100)
		leases = append(leases, more...)
		c.sql("FLUSH BINARY LOGS", l.insert(more...))
		a.mustProve(leases...)
	}
	a.mustKeepSession()
}

// sqlReset: the new file has the name of the old one, so the server reports no error.
func sqlReset(l *sqlLab) {
	l = l.startServer()
	reset, leases := l.pick("", "RESET MASTER", "RESET BINARY LOGS AND GTIDS"), l.leases(1, 200)
	l.sql(reset)
	a := l.start(leases[:50]...)
	l.sql(reset, l.insert(leases[50]))
	a.mustProve(leases[:51]...)
	l.sql(reset, l.insert(leases[51:]...)) // at the next look, the new log is longer than the old one
	if a.mustProve(leases...); a.sink.Seen().Begun.Lost {
		l.t.Error("the resync reports a loss")
	}
}

func sqlFilters(l *sqlLab) {
	l = l.startServer("binlog-ignore-db=kea")
	a, r := l.launch(l.config(), newSQLSink()), l.lease(1)
	a.mustRefuse("a filter keeps the database kea out")
	a.stop()

	l.restart("binlog-do-db=shop")
	a = l.launch(l.config(), newSQLSink())
	a.mustRefuse("a filter keeps the database kea out")

	l.restart("binlog-do-db=shop", "binlog-do-db=kea")
	a.mustProve()
	l.sql(l.insert(r))
	a.mustProve(r)
}
