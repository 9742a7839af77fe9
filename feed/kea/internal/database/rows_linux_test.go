package database_test

import (
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/randtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// sqlRowCases are about what the rows of a healthy database mean.
var sqlRowCases = []sqlCase{
	{name: "times that are too late", run: sqlLateTimes, ipv4: true},
	{name: "a look has each commit before it", run: sqlBarrier, ipv4: true},
	{name: "extreme values", run: sqlExtremeValues, ipv4: true},
	{name: "a DELETE ends the lease", run: sqlDelete, ipv4: true},
	{name: "a row gets another address", run: sqlNewAddress, ipv4: true},
	{name: "states", run: sqlStates, ipv4: true},
	{name: "a rollback changes nothing", run: sqlRollback},
	{name: "an unreadable row costs only itself", run: sqlUnreadable, ipv4: true},
	{name: "the end of a young lease is held", run: sqlHeldEnd},
	{name: "resyncs while changes flow", run: sqlResyncsUnderChanges, ipv4: true},
	{name: "two agents", run: sqlTwoAgents},
	{name: "new rows are off by hours", run: sqlShiftedRows, ipv4: true},
	{name: "old rows are off by hours", run: sqlShiftedSnapshot, ipv4: true},
}

func sqlBarrier(l *sqlLab) {
	a := l.start()
	checkBarrier(l.connect(), a)
	a.mustKeepSession()
}

// checkBarrier looks right after each commit of a client. Some commits are large, so that their rows come late. It returns the new leases.
func checkBarrier(c *sqlClient, a *sqlAgent) (all []sqlLease) {
	a.t.Helper()
	for round := range 20 {
		size := 1
		if round%10 == 9 {
			size = 600
		}
		leases := c.lab.leases(1+len(all), size)
		all = append(all, leases...)
		c.sql(c.lab.insert(leases...))
		a.mustProve(all...)
	}
	return all
}

// sqlExtremeValues: the binary log drops the zeros at the end of an address, and has unsigned numbers as signed ones. PostgreSQL's IAID is signed.
func sqlExtremeValues(l *sqlLab) {
	prefixes := []string{"2001:db8::/32", "3fff:100::/56", "2001:db8:1::100/128", "2001:db8:ffff:ffff:ffff:ffff:ffff:ffff/128"}
	if l.ipv4 {
		prefixes = []string{"10.0.1.0/32", "128.0.0.1/32", "203.0.113.255/32", "223.255.255.254/32"}
	}
	leases := l.leases(1, len(prefixes))
	for i := range leases {
		if leases[i].prefix = netip.MustParsePrefix(prefixes[i]); !l.ipv4 {
			leases[i].iaid = []uint32{0, math.MaxInt32, math.MaxInt32 + 1, math.MaxUint32}[i]
		}
	}
	leases[0].valid = binding.Infinity // its expire is the last transaction, which has passed
	leases[1].client = append(leases[1].client[:len(leases[1].client)-2], 0, 0)
	a := l.start()
	l.sql(l.insert(leases...))
	a.mustProve(leases...)
	l.launch(l.config(), newSQLSink()).mustProve(leases...) // from a snapshot
	for len(leases) > 0 {
		l.sql(l.delete(leases[0]))
		leases = leases[1:]
		a.mustProve(leases...)
	}
	a.mustKeepSession()
}

// sqlDelete: PostgreSQL logs only the address, so the agent must know the kind and the length, from the snapshot or from the log.
func sqlDelete(l *sqlLab) {
	listed, logged, expired := l.lease(1), l.lease(3), l.lease(4)
	expired.valid = 30
	a := l.start(listed)
	l.sql(l.insert(logged, expired), l.delete(expired), l.delete(listed), l.delete(logged))
	a.mustProve()
	a.mustKeepSession()
	seen := a.sink.Seen()
	if want := []string{"REASON_DELETED " + listed.prefix.String(), "REASON_DELETED " + logged.prefix.String()}; !slices.Equal(listEnds(a), want) {
		l.t.Errorf("ends %q, want %q", listEnds(a), want)
	}
	for _, e := range seen.Ends {
		if e.GetKind() != ingestv1.Kind(binding.PD) {
			l.t.Errorf("the end of a prefix has the kind %v", e.GetKind())
		}
	}
}

// listEnds returns the reason and the prefix of each end that the sink has got.
func listEnds(a *sqlAgent) []string {
	return slices.DeleteFunc(a.sink.Seen().Steps, func(step string) bool { return step[0] != 'R' })
}

func sqlNewAddress(l *sqlLab) {
	old := l.lease(1)
	a, moved := l.start(old), old
	moved.prefix = l.lease(3).prefix
	l.sql("UPDATE LEASES SET address = " + l.key(moved))
	a.mustProve(moved)
	a.mustKeepSession()
}

func sqlStates(l *sqlLab) {
	leases := l.leases(1, 5)
	a := l.start(leases...)
	declined, zeroed, released, reclaimed := leases[1], leases[2], leases[3], l.lease(6)
	if declined.state, declined.client = record.StateDeclined, []byte{0, 0, 0}; l.ipv4 {
		declined.client = nil
	}
	zeroed.valid = 0 // a release of Kea 2.4 and 2.6
	reclaimed.state, reclaimed.valid = record.StateReclaimed, 30
	l.sql(l.update(declined), l.update(zeroed), l.insert(reclaimed))
	want := []string{"REASON_DECLINED " + declined.prefix.String(), "REASON_DELETED " + zeroed.prefix.String()}
	running := []sqlLease{leases[0], leases[4], released}
	if l.keaRelease() >= 300 { // older schemas refuse the state
		released.state, released.valid = record.StateReleased, 0
		l.sql(l.update(released))
		want, running = append(want, "REASON_RELEASED "+released.prefix.String()), running[:2]
	}
	a.mustProve(running...)
	l.launch(l.config(), newSQLSink()).mustProve(running...) // from a snapshot

	l.sql("DELETE FROM LEASES WHERE state <> 0 OR valid_lifetime = 0") // as Kea cleans up: no lease ends, and it is no wipe
	a.mustProve(running...)
	a.mustKeepSession()
	if !slices.Equal(listEnds(a), want) {
		l.t.Errorf("ends %q, want %q", listEnds(a), want)
	}
}

func sqlRollback(l *sqlLab) {
	leases := l.leases(1, 4)
	a := l.start(leases[0])
	l.sql("BEGIN", l.delete(leases[0]), l.insert(leases[2]), "ROLLBACK",
		"BEGIN", l.insert(leases[1]), "SAVEPOINT s", l.insert(leases[3]), "ROLLBACK TO SAVEPOINT s", "COMMIT")
	a.mustProve(leases[:2]...)
}

func sqlUnreadable(l *sqlLab) {
	leases := l.leases(1, 3)
	a, broken := l.start(leases[:2]...), leases[0]
	broken.client = nil
	check := func(leftOut []netip.Prefix, leases ...sqlLease) {
		l.t.Helper()
		if got := a.mustProve(leases...).LeftOut; !slices.Equal(got, leftOut) {
			l.t.Fatalf("left out: %v, want %v", got, leftOut)
		}
		if c := a.Condition(); c.Refused == 0 || c.Trouble != "" || (c.Notice != "") != (leftOut != nil) {
			l.t.Fatalf("condition %+v, while %v is left out", c, leftOut)
		}
	}
	l.sql(l.update(broken), l.insert(leases[2]))
	check([]netip.Prefix{broken.prefix}, leases...)

	a.stop()
	a = l.launch(l.config(), a.sink) // its resync lacks the row, and must not end the older lease
	check([]netip.Prefix{broken.prefix}, leases...)

	l.sql(l.delete(broken))
	check(nil, leases[1:]...)
}

// sqlHeldEnd: another agent of the database may have sent the next lease of the address already. So an end must be older than any next lease.
func sqlHeldEnd(l *sqlLab) {
	a, leases := l.start(), l.leases(1, 2)
	for i := range leases {
		leases[i].transaction += 120 // it is young, however slow the test is
	}
	next := leases[0]
	next.client = l.lease(9).client
	l.sql(l.insert(leases...), l.delete(leases[0]), l.insert(next), l.delete(leases[1]))
	waittest.Until(l.t, "an end arrives", func() bool { return len(a.sink.Seen().Ends) > 0 })
	a.mustProve(next)
	if ends := a.sink.Seen().Ends; len(ends) != 1 || ends[0].GetAgeMs() < 1500 {
		l.t.Errorf("ends %v, want only that of %v, dated at least 1.5 s back", ends, leases[1].prefix)
	}
}

func sqlResyncsUnderChanges(l *sqlLab) {
	const rows = 600 // more than one batch
	random, table := randtest.New(l.t), map[int]sqlLease{}
	for n := 1; n <= rows; n++ {
		table[n] = l.lease(n)
	}
	c, config := l.connect(), l.config()
	c.sql(l.insert(slices.Collect(maps.Values(table))...))
	config.Resync = 100 * time.Millisecond
	a := l.launch(config, newSQLSink())
	a.prove()
	memory := a.memory()
	waittest.Until(l.t, "four resyncs have ended", func() bool {
		var statements []string
		for range 10 {
			n := 1 + random.IntN(20)*rows/20
			r, has := table[n]
			switch r.valid++; {
			case !has:
				table[n] = l.lease(n)
				statements = append(statements, l.insert(table[n]))
			case random.IntN(2) == 0:
				table[n], statements = r, append(statements, l.update(r))
			default:
				delete(table, n)
				statements = append(statements, l.delete(r))
			}
		}
		c.sql(statements...)
		a.mustProve(slices.Collect(maps.Values(table))...)
		return a.sink.Seen().Resyncs >= 4
	})
	if a.memory() != memory {
		l.t.Error("a scheduled resync has another memory")
	}
}

// sqlTwoAgents: two readers of the binary log with the same server id would throw each other out.
func sqlTwoAgents(l *sqlLab) {
	leases := l.leases(1, 3)
	a, b := l.start(), l.start()
	l.sql(l.insert(leases[:2]...))
	ofA, ofB := a.mustProve(leases[:2]...), b.mustProve(leases[:2]...)
	if ofA.Database == 0 || ofA.Database != ofB.Database || ofA.Partner != ingestv1.Partner_PARTNER_SHARED {
		l.t.Errorf("the proofs are %+v and %+v, want both for the same shared database", ofA, ofB)
	}
	if a.memory() == 0 || a.memory() != b.memory() {
		l.t.Errorf("the memories are %d and %d, want the same", a.memory(), b.memory())
	}
	a.mustKeepSession()
	a.stop()
	l.sql(l.insert(leases[2]))
	b.mustProve(leases...)
	b.mustKeepSession()
	b.stop()
	l.awaitReaders(0)
}

func sqlShiftedRows(l *sqlLab) {
	leases := l.leases(1, 2)
	a, shifted := l.start(leases[0]), l.lease(3)
	c := l.connect()
	c.sql("SELECT 1")
	shifted.transaction = time.Now().Unix() - 5*3600
	c.sql(l.insert(shifted))
	a.mustRefuse("off by -5 hours")
	c.sql(l.insert(leases[1]))
	a.mustProve(leases...)
}

// sqlLateTimes: when summer time ends, leases are stored an hour late. The right times after that look older.
func sqlLateTimes(l *sqlLab) {
	a, r := l.start(), l.lease(1)
	late := r
	late.transaction = time.Now().Unix() + 3600
	l.sql(l.insert(late))
	waittest.Until(l.t, "the notice", func() bool { return strings.Contains(a.Condition().Notice, "off by +1 hours") })
	if a.prove(); len(a.sink.Seen().Leases) != 1 {
		l.t.Error("the late lease is missing")
	}
	r.valid++
	l.sql(l.update(r))
	a.mustProve(r)
	a.mustKeepSession()
}

// sqlShiftedSnapshot: leases that only seem to have expired are missing in a resync, whose End would take them from the cluster.
func sqlShiftedSnapshot(l *sqlLab) {
	r := l.lease(1)
	a, shifted := l.start(r), r
	a.stop()
	shifted.transaction -= 5 * 3600
	l.sql(l.update(shifted))
	a = l.launch(l.config(), a.sink)
	a.mustRefuse("another time zone")
	for i := range 2 { // two rows of one transaction are not from Kea, and show nothing of its zone
		l.sql(l.insert(l.leases(10+2*i, 2)...))
		waittest.Until(l.t, "the log goes on", func() bool { return len(a.sink.Seen().Leases) >= 2*i+2 })
		a.mustRefuse("another time zone")
	}
	if seen := a.sink.Seen(); seen.Resyncs != a.resyncs || len(seen.Leases) != 5 {
		l.t.Fatalf("the resync has ended, or a lease has: %q", seen.Steps)
	}
	l.sql(l.insert(l.lease(2)))
	a.prove()
}
