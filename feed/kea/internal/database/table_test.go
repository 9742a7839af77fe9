package database

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/randtest"
)

// modelRow is a delegated prefix in the table lease6.
type modelRow struct {
	n, bits, iaid, state int
	age, valid           int64
}

func (r modelRow) prefix() netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, byte(r.n >> 8), byte(r.n)}), r.bits)
}

func (r modelRow) key() []byte { return r.prefix().Addr().AppendTo(nil) }

func (r modelRow) runs() bool { return r.state == record.StateDefault && r.valid > r.age }

// model has a database, the table that follows it, and the cluster that gets the table's rows.
type model struct {
	t     *testing.T
	now   time.Time
	table *table
	steps []string

	rows    map[int]modelRow
	cluster map[netip.Prefix]uint32 // the IAID of each running lease
	sent    map[netip.Prefix]bool   // since the Begin
}

func newModel(t *testing.T) *model {
	m := &model{t: t, now: time.Now(), rows: map[int]modelRow{}, cluster: map[netip.Prefix]uint32{}, sent: map[netip.Prefix]bool{}}
	m.table = newTable(scan.IPv6, new(Past), input.NewReporter(slog.New(slog.DiscardHandler), time.Now))
	return m
}

func (m *model) values(r modelRow) (values sqllog.Values) {
	columns := map[string]any{"address": r.prefix().Addr(), "duid": "00030001aa", "valid_lifetime": r.valid, "subnet_id": 1, "pref_lifetime": r.valid,
		"expire": time.Unix(m.now.Unix()-r.age+r.valid, 0).UTC().Format(time.DateTime), "lease_type": 2, "iaid": r.iaid, "prefix_len": r.bits,
		"fqdn_fwd": 0, "fqdn_rev": 0, "hostname": "", "state": r.state, "user_context": ""}
	for _, name := range m.table.parser.Names {
		values = append(values, fmt.Append(nil, columns[name]))
	}
	return values
}

// send does what the sender and the cluster do.
func (m *model) send(rows []record.Row) {
	for _, r := range rows {
		switch {
		case r.State == record.StateReclaimed:
		case r.Leased() && r.Expire > m.now.Unix():
			m.cluster[r.Prefix], m.sent[r.Prefix] = r.IAID, true
		default:
			delete(m.cluster, r.Prefix)
		}
	}
}

func (m *model) write(r modelRow) {
	m.steps, m.rows[r.n] = append(m.steps, fmt.Sprintf("write %+v", r)), r
	errtest.Must(m.t, m.table.applyChange(&sqllog.Change{Row: m.values(r), Time: m.now}))
}

func (m *model) delete(n int) error {
	key := m.rows[n].key()
	m.steps = append(m.steps, fmt.Sprint("delete ", n))
	delete(m.rows, n)
	return m.table.applyChange(&sqllog.Change{Key: key, Time: m.now})
}

func (m *model) commit() {
	m.steps = append(m.steps, "commit")
	for more := true; more; m.send(m.table.takeRows()) {
		more = m.table.commitSome()
	}
}

func (m *model) list(rows []modelRow) {
	batch := newListBatch(scan.IPv6)
	for _, r := range rows {
		m.steps = append(m.steps, fmt.Sprintf("list %+v", r))
		batch.add(m.values(r))
	}
	m.send(m.table.applyList(batch, m.now))
}

func (m *model) sendHeldEnds() {
	held, later := &m.table.past.held, m.now.Add(time.Hour)
	m.steps = append(m.steps, "send the held ends")
	m.send(held.listDue(later))
	held.removeDue(later)
}

// check fails the test unless the cluster has exactly the running leases.
func (m *model) check() {
	m.t.Helper()
	m.sendHeldEnds()
	want := map[netip.Prefix]uint32{}
	for _, r := range m.rows {
		if r.runs() {
			want[r.prefix()] = uint32(r.iaid)
		}
	}
	if !maps.Equal(m.cluster, want) {
		m.t.Fatalf("the cluster has %v, want %v, after:\n%s", m.cluster, want, strings.Join(m.steps, "\n"))
	}
}

// randomModel changes a few rows at random.
type randomModel struct {
	*model
	*rand.Rand
	lengths []int
}

const modelRows = 4

// newLease returns a lease that is young, or old.
func (m randomModel) newLease(n int) modelRow {
	return modelRow{n: n, bits: m.lengths[m.IntN(len(m.lengths))], iaid: m.IntN(1 << 30), age: 600 * m.Int64N(2), valid: 3600}
}

// transact commits one or two changes. It calls between after each.
func (m randomModel) transact(between func()) {
	for range 1 + m.IntN(2) {
		n := m.IntN(modelRows)
		r, has := m.rows[n]
		switch choice := m.IntN(4); {
		case !has || choice == 0:
			m.write(m.newLease(n))
		case choice == 1:
			errtest.Must(m.t, m.delete(n))
		case !r.runs():
			r.state = record.StateReclaimed
			m.write(r)
		case choice == 2:
			r.state = record.StateDeclined
			m.write(r)
		default:
			r.state, r.valid = record.StateReleased, 0
			m.write(r)
		}
		between()
	}
	if m.commit(); m.IntN(4) == 0 {
		m.sendHeldEnds()
	}
}

// resync lists a snapshot while the log goes on. The snapshot is taken after some transactions, which the log has passed on before its first row.
func (m randomModel) resync(before int) {
	m.steps = append(m.steps, "begin")
	m.table.beginList()
	clear(m.sent)
	for range before {
		m.transact(func() {})
	}
	var snapshot []modelRow
	for _, n := range m.Perm(modelRows) {
		if r, has := m.rows[n]; has {
			snapshot = append(snapshot, r)
		}
	}
	listSome := func() {
		n := min(len(snapshot), m.IntN(3)/2*(1+m.IntN(2)))
		m.list(snapshot[:n])
		snapshot = snapshot[n:]
	}
	for len(snapshot) > 0 {
		listSome()
		m.transact(listSome)
	}
	errtest.Must(m.t, m.table.endList())
	m.commit()
	if m.sendHeldEnds(); m.IntN(2) == 0 { // with a new memory, the cluster keeps what the resync lacks
		m.steps = append(m.steps, "sweep")
		maps.DeleteFunc(m.cluster, func(p netip.Prefix, _ uint32) bool { return !m.sent[p] })
	}
}

// TestTableFollowsTheDatabase: in whatever order the log and the rows of a snapshot come, the cluster ends up with the running leases.
func TestTableFollowsTheDatabase(t *testing.T) {
	for name, lengths := range map[string][]int{"one prefix length": {56}, "a prefix changes its length": {56, 60}} {
		t.Run(name, func(t *testing.T) {
			random := randtest.New(t)
			for range 200 {
				m := randomModel{newModel(t), random, lengths}
				for _, n := range m.Perm(modelRows)[m.IntN(modelRows):] {
					r := m.newLease(n)
					if m.IntN(4) == 0 {
						r.age = 2 * r.valid
					} else if m.IntN(2) == 0 { // an earlier session has sent it
						m.cluster[r.prefix()] = uint32(r.iaid)
					}
					m.rows[n] = r
				}
				m.resync(0)
				m.check()
				for range m.IntN(6) {
					m.transact(func() {})
				}
				m.check()
				m.resync(m.IntN(3))
				m.check()
			}
		})
	}
}

func TestTableTellsAWipeFromDeletions(t *testing.T) {
	for _, tc := range []struct {
		running, deleted int
		age              int64
		wipe             bool
	}{
		{2, 2, 600, false}, {3, 3, 600, true}, {100, 90, 600, false}, {100, 91, 600, true}, {2000, 1500, 600, false},
		{100, 100, 7200, false}, // all have expired
	} {
		m := newModel(t)
		for n := range tc.running {
			m.write(modelRow{n: n, bits: 56, age: tc.age, valid: 3600})
		}
		m.commit()
		var err error
		for _, n := range slices.Sorted(maps.Keys(m.rows))[:tc.deleted] {
			err = errors.Join(err, m.delete(n))
		}
		if wipe := errors.As(err, new(*sqllog.DoubtError)); wipe != tc.wipe || len(m.table.rows) > 0 {
			t.Errorf("%+v: got %v, and %d rows before the commit", tc, err, len(m.table.rows))
		} else if !wipe {
			m.commit()
			m.check()
		}
	}
}

func TestTableTellsAWipeDuringTheFirstList(t *testing.T) {
	for _, tc := range []struct {
		listed, deleted, restored int // of 100
		singly, wipe              bool
	}{
		{deleted: 100, wipe: true}, {deleted: 91, wipe: true}, {deleted: 90}, {deleted: 100, singly: true},
		{listed: 2, deleted: 100, wipe: true}, {listed: 10, deleted: 10}, {deleted: 100, restored: 80, wipe: true},
	} {
		m := newModel(t)
		var snapshot []modelRow
		for n := range 100 {
			r := modelRow{n: n, bits: 56, age: 600, valid: 3600}
			snapshot, m.rows[n], m.cluster[r.prefix()] = append(snapshot, r), r, 0
		}
		m.table.beginList()
		m.list(snapshot[:tc.listed])
		for n := range tc.deleted {
			if errtest.Must(t, m.delete(n)); tc.singly {
				m.commit()
			}
		}
		for _, r := range snapshot[:tc.restored] {
			m.write(r)
		}
		m.commit()
		m.list(snapshot[tc.listed:])
		err := m.table.endList()
		if m.commit(); (err != nil) != tc.wipe || tc.wipe && len(m.cluster) != 100 {
			t.Errorf("%+v: got %v, and %d leases stay", tc, err, len(m.cluster))
		} else if !tc.wipe {
			m.check()
		}
	}
}
