package simtest

import (
	"os"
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
	_, err := s.file.WriteString(text)
	must(err)
	touch(s.leaseFile())
	s.notify()
}

func (s *server) openLeaseFile() {
	if s.file != nil {
		must(s.file.Close())
	}
	var err error
	s.file, err = os.OpenFile(s.leaseFile(), os.O_WRONLY|os.O_APPEND, 0)
	must(err)
	s.notify()
}

// configure writes the configuration for the present links, and lets a running server read it.
func (s *server) configure() {
	if s.loaded = time.Now(); s.pair.dhcpd {
		replaceFile(s.configFile(), s.formatDhcpdConfig())
	} else {
		replaceFile(s.configFile(), s.formatKeaConfig())
	}
}

// rewrite writes the lease file anew, without ended leases, in the steps of dhcpd or of kea-lfc.
func (s *server) rewrite() {
	path, all := s.leaseFile(), ""
	for _, r := range s.sortedRecords() {
		all += s.format(r, active)
	}
	s.cleaned = time.Now()
	defer s.openLeaseFile()
	if s.pair.dhcpd {
		replaceFile(path, dhcpdHeader+all+s.formatFailoverState())
		return
	}
	if s.file == nil {
		replaceFile(path, s.keaHeader())
		return
	}
	must(os.Rename(path, path+".1"))
	replaceFile(path, s.keaHeader())
	replaceFile(path+".completed", s.keaHeader()+all)
	must(os.RemoveAll(path + ".2"))
	must(os.Remove(path + ".1"))
	must(os.Rename(path+".completed", path+".2"))
}
