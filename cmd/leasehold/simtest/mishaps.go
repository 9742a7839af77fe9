package simtest

import (
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// This file has the ways in which a server loses leases.

// writeBack is how often the kernel writes a file to the disk. Kea never asks for that; dhcpd does before each answer.
const writeBack = 30 * time.Second

// data is what a server loads from its files.
type data struct {
	records map[netip.Addr]record
	blocks  map[netip.Addr]block // only dhcpd
	unsent  []record             // dhcpd tells its partner later
}

func noData() data { return data{records: map[netip.Addr]record{}, blocks: map[netip.Addr]block{}} }

func (d data) clone() data {
	return data{maps.Clone(d.records), maps.Clone(d.blocks), slices.Clone(d.unsent)}
}

// backup is a copy of a server's lease files.
type backup struct {
	data
	files map[string]string // by their paths
}

// flushed is the part of Kea's lease file that is on the disk.
type flushed struct {
	data
	size int64
	at   time.Time
}

func (s *server) leaseFiles() []string {
	paths, err := filepath.Glob(s.leaseFile() + "*")
	must(err)
	return paths
}

func (s *server) fileSize() int64 {
	info, err := os.Stat(s.leaseFile())
	if err != nil { // an operator has deleted it
		return 0
	}
	return info.Size()
}

func (s *server) flush() { s.flushed = flushed{s.clone(), s.fileSize(), time.Now()} }

// losePower takes from Kea's file what is not on the disk, and ends kea-lfc.
func (s *server) losePower() {
	s.cleanupSteps = nil
	if s.pair.isKea() && s.fileSize() > s.flushed.size {
		must(os.Truncate(s.leaseFile(), s.flushed.size))
		touch(s.leaseFile())
		s.pair.world.countEvent(rowsLost)
		s.goBackTo(s.flushed.data)
	}
}

func (s *server) backUp() {
	s.backup = backup{s.clone(), map[string]string{}}
	for _, path := range s.leaseFiles() {
		s.backup.files[path] = readFile(path)
	}
}

// restore puts the backup of a stopped server in place.
func (s *server) restore() { s.replaceFiles(s.backup) }

// lose deletes the files of a stopped server.
func (s *server) lose() { s.replaceFiles(backup{data: noData()}) }

func (s *server) replaceFiles(b backup) {
	s.cleanupSteps = nil
	for _, path := range s.leaseFiles() {
		if _, isReplaced := b.files[path]; !isReplaced {
			must(os.Remove(path))
		}
	}
	for path, text := range b.files {
		replaceFile(path, text)
	}
	s.goBackTo(b.data)
	s.notify()
}

func (s *server) goBackTo(old data) {
	before := s.records
	s.data = old.clone()
	for address, r := range s.records {
		if before[address] != r {
			r.since, r.written = time.Now(), time.Now()
			s.records[address], r.lease.removed[s] = r, time.Time{}
		}
	}
	s.lost, s.wentBack, s.reloaded, s.startsAfterLoss = time.Now(), time.Now(), time.Now(), true
	s.flush()
	s.pair.noteGivenUp(s.pair.leases...)
	s.pair.noteClocks() // an agent reads the old data before the next second begins
}

// writesFile reports whether the server writes its lease file. It is false after blockFile or editFile, until the server stops. During that time the
// judges demand no proofs and no deliveries from the server's agent (docs/ipv4.md, A source in doubt).
func (s *server) writesFile() bool { return s.inFile == nil }

// blockFile lets a running server serve without a file. Kea cannot open a new one for its cleanup, dhcpd cannot put its new one in place, and
// dnsmasq's disk becomes read-only.
func (s *server) blockFile() {
	s.inFile, s.blocked = new(s.clone()), true
	if !s.pair.dnsmasq {
		s.closeLeaseFile()
	}
	if s.pair.isKea() {
		must(os.Rename(s.leaseFile(), s.leaseFile()+".1"))
		s.notify()
	}
}

// editFile replaces the file of a running server by a copy, as an editor does. The server goes on writing the old one.
func (s *server) editFile() {
	s.inFile = new(s.clone())
	replaceFile(s.leaseFile(), readFile(s.leaseFile()))
	s.notify()
}

// loseUnwritten takes from a server that stops what its file lacks.
func (s *server) loseUnwritten() {
	if !s.writesFile() {
		s.goBackTo(*s.inFile)
		s.inFile, s.blocked = nil, false
	}
}

// wipe is lease6-wipe or lease4-wipe, which Kea does not pass on. dhcpd has no such command.
func (s *server) wipe() {
	if s.state == stopped || !s.pair.isKea() {
		return
	}
	if w := s.pair.world; w.network.losesLargePackets() { // these deletions may be the first large packet, so the failover begins only now
		extend(&w.agents[s.index].searching, halfLineFailover)
	}
	for _, r := range s.sortedRecords() {
		r.lease.mayBeEnded = true
		if s.state == paired && time.Since(s.stateSince) < askPause { // its agent may not know yet of the contact
			r.lease.grantedAgain = s.partner()
		}
		s.append(s.format(r, released))
	}
	clear(s.records)
	s.pair.noteGivenUp(s.pair.leases...)
}

// noteAgentStart marks the released leases that look like lost leases to an agent that starts. These are the leases whose release was not delivered,
// and is no longer visible in the lease file (docs/lease-ends.md, If a lease is missing in a resync).
func (s *server) noteAgentStart() {
	for _, l := range s.pair.leases {
		isNextLease := func(next *lease) bool { return next.address == l.address && next.client > l.client }
		if at := l.removed[s]; at.After(s.delivered) && (!s.cleaned.Before(at) || slices.ContainsFunc(s.pair.leases, isNextLease)) {
			l.isEndUnread = true
		}
	}
}
