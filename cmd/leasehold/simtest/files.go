package simtest

import (
	"errors"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"
)

// event is why a server writes a record.
type event int

const (
	active event = iota
	released
	expired
)

func (s *server) leaseFile() string  { return s.path + ".leases" }
func (s *server) configFile() string { return s.path + ".conf" }
func (s *server) socket() string     { return s.path + ".socket" }

func (s *server) format(r record, e event) string {
	if s.pair.dhcpd {
		return s.formatDhcpdLease(r, e)
	}
	return s.formatKeaRow(r, e)
}

// touch gives a file the time of the bubble. The kernel has given it the real one.
func touch(path string) { must(os.Chtimes(path, time.Now(), time.Now())) }

// replaceFile puts a new file in place in one step.
func replaceFile(path, text string) {
	must(os.WriteFile(path+".output", []byte(text), 0o600))
	touch(path + ".output")
	must(os.Rename(path+".output", path))
}

// notify stands for the kernel's notification that the lease file has changed.
func (s *server) notify() {
	for changed := range s.watchers {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}

func (s *server) append(text string) {
	if s.blocked {
		return
	}
	if s.pair.dnsmasq {
		s.rewriteDnsmasqFile()
		return
	}
	_, err := s.file.WriteString(text)
	must(err)
	if s.writesFile() {
		touch(s.leaseFile())
		s.notify()
	}
}

func (s *server) closeLeaseFile() {
	if s.file != nil {
		must(s.file.Close())
		s.file = nil
	}
}

func (s *server) openLeaseFile() {
	s.closeLeaseFile()
	var err error
	s.file, err = os.OpenFile(s.leaseFile(), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	must(err)
	s.notify()
}

// configure writes the configuration for the present links, and lets a running server read it.
func (s *server) configure() {
	s.loaded = time.Now()
	switch {
	case s.pair.dhcpd:
		replaceFile(s.configFile(), s.formatDhcpdConfig())
	case s.pair.dnsmasq:
		replaceFile(s.configFile(), s.formatDnsmasqConfig())
	default:
		replaceFile(s.configFile(), s.formatKeaConfig())
	}
}

// cleanUp begins to write the lease file anew. Kea leaves out released leases.
func (s *server) cleanUp() {
	if s.pair.dnsmasq || !s.writesFile() {
		return
	}
	s.cleaned = time.Now()
	if s.pair.dhcpd {
		if s.state != paired && time.Now().Before(s.droppedUntil) { // only the new file shows what a lone server has lost by its clock
			s.lost = time.Now()
		}
		s.rewriteDhcpdFile()
	} else if len(s.cleanupSteps) == 0 {
		s.beginKeaCleanup()
	}
}

func (s *server) rewriteDhcpdFile() {
	all := dhcpdHeader
	for _, r := range s.sortedRecords() {
		all += s.format(r, active)
	}
	for _, address := range slices.SortedFunc(maps.Keys(s.blocks), netip.Addr.Compare) {
		switch r := s.blocks[address].last; {
		case r.lease == nil || s.records[address].lease != nil:
		case r.ended != 0:
			all += s.format(r, released)
		default:
			all += s.format(r, expired)
		}
	}
	replaceFile(s.leaseFile(), all+s.formatFailoverState())
	s.openLeaseFile()
}

func (s *server) beginKeaFile() {
	replaceFile(s.leaseFile(), s.keaHeader())
	s.openLeaseFile()
	s.flush()
}

// beginKeaCleanup rotates the file, unless an earlier cleanup was cut off, and plans the steps of kea-lfc.
func (s *server) beginKeaCleanup() {
	path := s.leaseFile()
	isCompleted := readFile(path+".completed") != ""
	if !isCompleted && readFile(path+".1") == "" {
		must(os.Rename(path, path+".1"))
		s.beginKeaFile()
	}
	s.cleanupSteps = []func(){
		func() { replaceFile(path+".completed", s.keaHeader()+compact(readFile(path+".2")+readFile(path+".1"))) },
		func() { must(os.RemoveAll(path + ".2")) },
		func() { must(os.RemoveAll(path + ".1")) },
		func() { must(os.Rename(path+".completed", path+".2")) },
	}
	if isCompleted {
		s.cleanupSteps = s.cleanupSteps[1:]
	}
	s.pair.world.countEvent(keaCleanedUp)
}

// continueCleanup lets kea-lfc take one step. It is a process of its own, and outlives Kea.
func (s *server) continueCleanup() {
	if len(s.cleanupSteps) > 0 {
		s.cleanupSteps[0]()
		s.cleanupSteps = s.cleanupSteps[1:]
		s.notify()
	}
}

// compact returns the last row of each address in Kea's files, unless that is a deletion.
func compact(files string) string {
	last, validColumn := map[string]string{}, 0
	for row := range strings.Lines(files) {
		switch columns := strings.Split(row, ","); {
		case columns[0] == "address":
			validColumn = slices.Index(columns, "valid_lifetime")
		case columns[validColumn] == "0":
			delete(last, columns[0])
		default:
			last[columns[0]] = row
		}
	}
	return strings.Join(slices.Sorted(maps.Values(last)), "")
}

// readFile returns "" for a file that does not exist.
func readFile(path string) string {
	text, err := os.ReadFile(path)
	if !errors.Is(err, os.ErrNotExist) {
		must(err)
	}
	return string(text)
}
