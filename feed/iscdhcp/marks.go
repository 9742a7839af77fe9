package iscdhcp

import (
	"slices"

	"github.com/cespare/xxhash/v2"
)

// marks are hashes of two records of dhcpd's lease file: the last record, and the one with the newest transaction. If an overwritten file still has both
// records, somebody has only edited the file. A backup, or a copy that was cut short, lacks at least one of them.
type marks struct {
	last, newest uint64
	at           int64 // the time of the newest transaction
}

// note updates the marks with the next record of dhcpd's lease file, which has these leases.
func (m *marks) note(r record, leases []lease) {
	if len(leases) == 0 {
		return
	}
	m.last = xxhash.Sum64(r.text)
	for i := range leases {
		if at := leases[i].transaction; at >= m.at {
			m.newest, m.at = m.last, at
		}
	}
}

// earlier holds the marks of dhcpd's lease file from before the file was overwritten.
type earlier struct {
	marks        marks
	last, newest bool // whether the overwritten file still has the records of marks.last and marks.newest
	damaged      bool // whether the file has leases that cannot be read
}

// resetSearch begins a new search for the marks in dhcpd's lease file.
func (e *earlier) resetSearch() {
	if e != nil {
		e.last, e.newest, e.damaged = false, false, false
	}
}

// find compares the next record of dhcpd's lease file with the marks.
func (e *earlier) find(r record, problems []*lineError) {
	if e != nil {
		h := xxhash.Sum64(r.text)
		e.last, e.newest = e.last || h == e.marks.last, e.newest || h == e.marks.newest
		e.damaged = e.damaged || slices.ContainsFunc(problems, func(p *lineError) bool { return !p.kept })
	}
}

// continues reports whether dhcpd's lease file still has both marks, and no damaged lease. Then somebody has deliberately removed the
// missing leases.
func (e *earlier) continues() bool {
	return e != nil && e.last && e.newest && !e.damaged
}
