package systemtest

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// proofDatabase is the database that the Keas of a site share.
type proofDatabase struct {
	*leasetest.Database // the server that has the address now

	standby *leasetest.Database // a copy of an earlier state that does not run, or nil
	copies  int
	stopped bool

	table  leaseTable   // the judge's
	holder *proofServer // has the claims in the judge's records; it runs nothing
}

func (l *proofLab) addDatabase(s *proofSite) {
	host := l.Lab.Host(s.name + "db")
	address := netip.AddrPortFrom(host.Addr4, 5000)
	d := &proofDatabase{Database: &leasetest.Database{Program: s.sql, Namespace: host.Namespace(), Address: address},
		table: leaseTable{host: host, address: address, program: s.sql, ipv6: s.ipv6}, holder: &proofServer{site: s, host: host}}
	d.Create(l.t).SQL(d.table.makeTriggers())
	l.t.Cleanup(d.table.close)
	s.database = d
}

// disturbDatabase leaves a stopped database down until the site's next fault.
func (h *proofHistory) disturbDatabase(s *proofSite) {
	crash := h.random.IntN(2) == 0
	switch choice := h.random.IntN(8); {
	case choice == 0:
		h.truncateTable(s)
	case choice == 1:
		h.stopDatabase(s, crash)
	case choice < 5:
		h.stopDatabase(s, crash)
		h.copyDatabase(s)
		h.bringDatabaseBack(s)
	default:
		if h.stopDatabase(s, crash); s.database.standby == nil {
			h.copyDatabase(s)
		}
		h.promoteStandby(s)
	}
}

func (h *proofHistory) deleteRow(s *proofSite, address netip.Addr) {
	h.note("row deleted", s.name)
	h.judge.noteEvent(s, address, "an operator deletes its row")
	key := fmt.Sprintf("'%v'", address)
	if address.Is4() {
		key = fmt.Sprint(binary.BigEndian.Uint32(address.AsSlice()))
	}
	h.judge.readFiles(s) // so it knows the lease, however young
	s.database.SQL("DELETE FROM " + s.database.table.name() + " WHERE address = " + key)
}

// truncateTable tells the judge of the ends, because no trigger counts them. The judge waits meanwhile.
func (h *proofHistory) truncateTable(s *proofSite) {
	h.note("table truncated", s.name)
	h.judge.noteGap(s.servers...)
	h.judge.mu.Lock()
	defer h.judge.mu.Unlock()
	h.judge.readFilesLocked(s)
	d := s.database
	d.SQL("TRUNCATE " + d.table.name())
	h.judge.applyRowsLocked(d.holder, d.table.forgetRows("truncated", func(fileRow) bool { return true }))
}

func (h *proofHistory) stopDatabase(s *proofSite, crash bool) {
	d := s.database
	fault, stop := "database stopped", d.Stop
	if crash {
		fault, stop = "database crashed", d.Kill
	}
	h.note(fault, s.name)
	h.judge.noteGap(s.servers...)
	h.judge.setDown(s, true)
	stop()
	d.stopped = true
}

func (h *proofHistory) bringDatabaseBack(s *proofSite) {
	if d := s.database; d != nil && d.stopped {
		h.note("database started", s.name)
		d.Start()
		d.stopped = false
		h.judge.setDown(s, false)
	}
}

// copyDatabase makes the standby from the stopped server. The standby gets no later change.
func (h *proofHistory) copyDatabase(s *proofSite) {
	d := s.database
	if d.standby != nil {
		h.removeData(d.standby)
	}
	d.standby = (&leasetest.Database{Namespace: d.Namespace, Address: d.Address}).CopyFrom(d.Database)
	if d.copies++; s.sql == leasetest.PostgreSQL {
		errtest.Must(h.t, os.WriteFile(filepath.Join(d.standby.Dir, "data", "standby.signal"), nil, 0o644))
	} else {
		d.standby.Settings = []string{fmt.Sprint("server-id=", 1+d.copies)}
	}
}

// promoteStandby puts the standby in the place of the stopped server. PostgreSQL begins a new timeline.
func (h *proofHistory) promoteStandby(s *proofSite) {
	h.note("database failed over", s.name)
	d := s.database
	h.removeData(d.Database)
	d.Database, d.standby = d.standby, nil
	if h.bringDatabaseBack(s); s.sql == leasetest.PostgreSQL && d.SQL("SELECT pg_promote()") != "t" {
		h.t.Fatal("the standby was not promoted")
	}
}

// removeData keeps a long history from filling the disk. The server's log stays.
func (h *proofHistory) removeData(d *leasetest.Database) {
	errtest.Must(h.t, os.RemoveAll(filepath.Join(d.Dir, "data")))
}
