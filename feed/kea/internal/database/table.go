package database

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// batchRows is the most rows in a message.
const batchRows = 512

// lease is what the end of a lease needs. PostgreSQL's log has only the address of a deleted row.
type lease struct {
	transaction, valid uint32
	bits               uint8
	kind               binding.Kind
}

func leaseOf(r *record.Row) lease {
	return lease{uint32(r.Transaction()), r.Valid, uint8(r.Prefix.Bits()), r.Kind}
}

func (l lease) runsAt(t time.Time) bool {
	return l.valid == binding.Infinity || int64(l.transaction)+int64(l.valid) > t.Unix()
}

// end returns the row that Kea writes into a lease file when it deletes the lease.
func (l lease) end(a netip.Addr) *record.Row {
	return &record.Row{Prefix: netip.PrefixFrom(a, int(l.bits)), Kind: l.kind, Expire: int64(l.transaction)}
}

// table turns the changes of the log, and the rows of snapshots, into the rows that the sender gets. It does no I/O.
type table struct {
	parser *record.TableParser
	name   string
	past   *Past
	report *input.Reporter
	leases map[[16]byte]lease // the rows that are leases, also expired ones

	// While a snapshot is listed:
	changed map[[16]byte]bool // the rows that the log has changed since the Begin; true: it has deleted the row before that was listed
	listed  listed
	first   *firstList // nil except during the first list
	whole   bool       // the first list has ended

	// The open transaction:
	deleted map[netip.Addr]lease // running leases; during the first list, also those of earlier transactions
	time    time.Time
	written written

	rows []record.Row // for the sender
	gap  input.Gap    // for the sender
}

func newTable(family scan.Family, past *Past, report *input.Reporter) *table {
	return &table{parser: record.NewTableParser(family), name: nameTable(family), past: past, report: report, leases: map[[16]byte]lease{},
		deleted: map[netip.Addr]lease{}}
}

func (t *table) takeRows() (rows []record.Row) {
	rows, t.rows = t.rows, nil
	return rows
}

// applyChange takes one change of the log. The error is a *sqllog.DoubtError.
func (t *table) applyChange(c *sqllog.Change) error {
	t.time = c.Time
	t.written.rows++
	if c.Key != nil && (c.Row == nil || string(c.Key) != string(c.Row[0])) {
		if err := t.deleteRow(c.Key); err != nil {
			return err
		}
	}
	if c.Row == nil {
		return nil
	}
	r, err := t.parser.Parse(c.Row)
	if err != nil {
		t.applyUnreadable(newUnreadableRow(t.parser, c.Row, err))
		return nil
	}
	a := r.Prefix.Addr()
	if t.changed != nil && r.State != record.StateReclaimed { // the sender drops a reclaimed row, so the list must still have a release before it
		t.changed[a.As16()] = false
	}
	if r.State == record.StateReclaimed && r.Valid > 0 {
		t.past.doubts.noteReclaimed(r.Expire, c.Time)
	}
	if r.Leased() {
		edited := t.leases[a.As16()].transaction == uint32(r.Transaction())
		t.written = written{rows: t.written.rows, lease: witnessOf(r), byHand: t.parser.Fraction || edited, foreign: c.Foreign}
	}
	if t.applyRow(r, c.Time) {
		t.rows = append(t.rows, r.Clone())
	}
	return nil
}

// applyRow notes the newest version of a row, which is valid at the time at. It reports whether to send the row now.
func (t *table) applyRow(r *record.Row, at time.Time) bool {
	a := r.Prefix.Addr()
	if t.endOtherLength(a, r.Prefix.Bits()); !r.Leased() {
		delete(t.leases, a.As16())
		return r.State == record.StateReclaimed || !t.past.held.add(r, at)
	}
	if r.RelaysFail != nil {
		field, err := r.Lost("user_context")
		t.report.NoteBadRecord(&scan.RecordError{Place: t.nameRow(a.String()), Field: field, Kept: true, Err: err})
	}
	t.past.held.remove(a)
	delete(t.deleted, a)
	t.leases[a.As16()] = leaseOf(r)
	return true
}

// endOtherLength sends the end of an earlier lease of the address if that had another prefix length. For the cluster it is another prefix, so the
// new row does not take its place.
func (t *table) endOtherLength(a netip.Addr, bits int) {
	if old, known := t.leases[a.As16()]; known && int(old.bits) != bits {
		t.rows = append(t.rows, *old.end(a))
		delete(t.leases, a.As16())
	}
	if old, waits := t.deleted[a]; waits && int(old.bits) != bits {
		t.rows = append(t.rows, *old.end(a))
		delete(t.deleted, a)
	}
	if old, waits := t.past.held.ends[a]; waits && old.row.Prefix.Bits() != bits {
		t.rows = append(t.rows, old.row)
		t.past.held.remove(a)
	}
}

func (t *table) nameRow(address string) string { return "table " + t.name + ", row " + address }

// deleteRow takes a DELETE. The end waits for the commit. A transaction that deletes nearly all running leases does not free single customers: it
// wipes the table, or begins a restore. Clients still use these leases.
func (t *table) deleteRow(key []byte) error {
	a, ok := t.parser.ParseAddress(key)
	if !ok {
		return nil
	}
	l, known := t.leases[a.As16()]
	if _, seen := t.changed[a.As16()]; t.changed != nil && (known || !seen) {
		t.changed[a.As16()] = !known
	}
	if delete(t.leases, a.As16()); known && l.runsAt(t.time) {
		t.deleted[a] = l
	}
	if t.first != nil {
		t.first.noteDeleted(a, known, l.runsAt(t.time))
		return nil
	}
	return t.checkWipe(len(t.deleted), len(t.leases))
}

func (t *table) checkWipe(deleted, left int) error {
	if proof.IsWipe(deleted, left) {
		return &sqllog.DoubtError{Reason: fmt.Sprintf("one transaction has deleted all leases of the table %s, or nearly all", t.name)}
	}
	return nil
}

// commitSome ends the open transaction. It returns true if t.rows is full, and it must be called again.
func (t *table) commitSome() (more bool) {
	if t.written.lease.address.IsValid() {
		t.past.doubts.noteWritten(t.written, t.time)
	}
	if t.written = (written{}); t.first != nil {
		t.first.open = nil
		return false
	}
	for a, l := range t.deleted {
		if len(t.rows) >= batchRows {
			return true
		}
		if delete(t.deleted, a); !t.past.held.add(l.end(a), t.time) {
			t.rows = append(t.rows, *l.end(a))
		}
	}
	return false
}

// unreadableRow is a row that cannot be used.
type unreadableRow struct {
	address netip.Addr // invalid if the row has none
	name    string     // for the operator
	unread  record.Unread
	err     error
}

func newUnreadableRow(p *record.TableParser, values sqllog.Values, err error) unreadableRow {
	u := unreadableRow{name: fmt.Sprintf("%q", scan.Clip(values[0])), unread: p.ParseUnread(), err: err}
	if a, ok := p.ParseAddress(values[0]); ok {
		u.address, u.name = a, a.String()
	}
	return u
}

// applyUnreadable reports a row that cannot be used. If the cluster has an older version of it, that stays.
func (t *table) applyUnreadable(u unreadableRow) {
	e := scan.NewRecordError(u.err, t.nameRow(u.name))
	t.report.NoteBadRecord(e)
	a := u.address
	for p, until := range u.unread { // there is at most one
		if _, known := t.leases[a.As16()]; !known { // a known lease stays: the length may be what cannot be read
			t.endOtherLength(a, p.Bits())
		}
		t.past.held.remove(a) // a later end would take the row off the list of unreadable leases
		delete(t.deleted, a)
		if t.gap.Unread == nil {
			t.gap.Unread = record.Unread{}
		}
		t.gap.Unread[p], t.gap.Reason = until, e.Error()
		if _, known := t.leases[a.As16()]; !known { // so that its DELETE ends the gap
			l := lease{valid: binding.Infinity, bits: uint8(p.Bits()), kind: binding.NA}
			if !p.IsSingleIP() {
				l.kind = binding.PD
			}
			t.leases[a.As16()] = l
		}
		if t.changed != nil {
			t.changed[a.As16()] = false
			t.listed.unreadable += hash(u.name, until.Unix())
		}
	}
}
