package iscdhcp

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// stillServer is a dhcpd that has its lease file open, on a machine that the test describes.
type stillServer struct {
	follower4
	file       *os.File
	full, runs bool
}

func newStillServer(t *testing.T) *stillServer {
	s := &stillServer{follower4: follow4(t, head+active4(8, ""), "", at4("12:30:00")), runs: true}
	s.open()
	s.source.kernel.DiskIsFull = func(string) bool { return s.full }
	s.source.kernel.ServerRuns = func(string, bool, string) bool { return s.runs }
	s.expect("at first", "")
	return s
}

func (s *stillServer) open() {
	file, err := os.OpenFile(s.source.config.Leases, os.O_WRONLY|os.O_APPEND, 0)
	errtest.Must(s.t, err)
	s.file = file
	s.t.Cleanup(func() { _ = file.Close() })
}

func (s *stillServer) add(text string) {
	_, err := s.file.WriteString(text)
	errtest.Must(s.t, err)
}

// touch does what a write does that finds no room.
func (s *stillServer) touch() {
	errtest.Must(s.t, os.Chtimes(s.source.config.Leases, time.Time{}, s.source.standstill.grown.ModTime().Add(time.Second)))
}

func (s *stillServer) replace() {
	path := s.source.config.Leases
	appendTo(s.t, path+".new", head+active4(8, ""))
	errtest.Must(s.t, os.Rename(path+".new", path))
}

// expect checks TROUBLE after the file has stood still for a while, and that a look proves only without it.
func (s *stillServer) expect(what, trouble string) {
	s.t.Helper()
	s.prove("")
	<-time.After(incompleteTimeout) // on the fake clock
	p, c := s.prove(""), s.source.Condition()
	if bad := trouble != ""; p.Began.IsZero() != bad || c.Away != bad || (c.Trouble != "") != bad || !strings.Contains(c.Trouble, trouble) {
		s.t.Errorf("%s: %+v, %+v, want the trouble %q", what, p, c, trouble)
	}
}

func TestAFailedWriteCountsUntilTheNextFile(t *testing.T) {
	for name, fail := range map[string]func(*stillServer){"torn": func(s *stillServer) { s.add("lease 192.0.2.9 {") }, "not torn": (*stillServer).touch} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStillServer(t)
				s.full = true
				s.expect("idle on a full disk", "")
				s.add(active4(10, ""))
				s.expect("root can still write", "")
				if fail(s); !s.prove("").Began.IsZero() {
					t.Error("the first look after the write proves")
				}
				s.expect("a write has failed", "was full")
				s.full = false
				s.add("}\n" + active4(11, ""))
				s.expect("the file grows again", "was full")
				s.replace()
				s.open()
				s.expect("dhcpd has written all its leases", "")
			})
		})
	}
}

func TestANewAgentFindsAFailedWrite(t *testing.T) {
	for name, tc := range map[string]struct {
		end            int // of the torn record
		after, trouble string
	}{
		"at the end of a block":    {4096, "", "leave this agent running"},
		"before a failover state":  {4096, "\nfailover peer \"pair\" state {\n  my state normal;\n}\n", "was full"},
		"damaged at another place": {4090, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				torn := active4(9, "")[:40]
				text := head + strings.Repeat("\n", tc.end-len(head+torn)) + torn + tc.after + active4(8, "")
				s := &stillServer{follower4: follow4(t, text, "", at4("12:30:00"))}
				s.open()
				s.source.kernel.DiskIsFull = func(string) bool { return false }
				s.source.kernel.ServerRuns = func(string, bool, string) bool { return true }
				s.expect("at the start", tc.trouble)
				s.add(active4(9, ""))
				s.expect("the torn lease is renewed", tc.trouble)
				s.replace()
				s.open()
				s.expect("dhcpd has written all its leases", "")
			})
		})
	}
}

func TestAFileThatStandsStillOnADiskWithRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStillServer(t)
		s.touch()
		s.expect("touched", "")
		s.full = true
		s.expect("the disk fills later", "")
		s.full = false
		record := active4(9, "")
		s.add(record[:20])
		s.expect("torn, as by a quota", "inside a record")
		s.add(record[20:])
		s.expect("whole", "")
		s.source.kernel.CheckReadOnly = func(string, bool) error { return syscall.EROFS }
		s.expect("after an error of the disk", "read-only")
		s.source.kernel.CheckReadOnly = filewatch.KernelOf(nil).CheckReadOnly
		s.replace()
		s.expect("edited, and the agent has dhcpd's file open", "")
	})
}

func TestADhcpdWithoutItsFile(t *testing.T) {
	for _, owner := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := newStillServer(t)
			if !owner {
				s.source.kernel.HasWriter = func(string) (bool, bool) { return false, false }
				s.expect("idle", "")
			}
			errtest.Must(t, s.file.Close())
			if p, c := s.prove(""), s.source.Condition(); !p.Began.IsZero() || c.Trouble != "" {
				t.Errorf("while dhcpd may be writing its next file: %+v, %+v", p, c)
			}
			s.expect("dhcpd runs", "does not have")
			s.expect("the cure", "Then restart dhcpd")
			s.runs = false
			s.expect("dhcpd has stopped", "")
		})
	}
}
