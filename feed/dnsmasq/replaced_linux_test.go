package dnsmasq

import (
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// expect checks whether a look proves, and that TROUBLE has the cure if it does not.
func (l looker) expect(what string, want bool) {
	l.t.Helper()
	if _, proves := l.look(); proves != want || strings.Contains(l.Condition().Trouble, "restart dnsmasq") == want {
		l.t.Errorf("%s: proves %v, trouble %q", what, proves, l.Condition().Trouble)
	}
}

func TestWriteToAReplacedFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLooker(t, range4, line4(8), func(s *Source) { s.kernel.ServerRuns = func(string, bool, string) bool { return false } })
		l.expect("at first", true)
		server, err := os.OpenFile(l.config.Leases, os.O_WRONLY|os.O_APPEND, 0)
		errtest.Must(t, err)
		for range 2 * maxFormer {
			l.write(l.config.Leases+".new", line4(8))
			errtest.Must(t, os.Rename(l.config.Leases+".new", l.config.Leases))
			l.expect("replaced, and no lease since", true)
		}
		_, err = server.WriteString(line4(9))
		errtest.Must(t, err)
		l.expect("a lease in the former file", false)
		errtest.Must(t, server.Close())
		l.expect("dnsmasq has stopped", true)
	})
}

func TestFileThatAFullDiskHasEmptied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		l := newLooker(t, range4, line4(8), func(s *Source) { s.kernel.DiskIsFull = func(string) bool { return full.Load() } })
		expect := func(what string, want bool) {
			t.Helper()
			l.look()
			<-time.After(2 * cutSettleTime) // on the fake clock
			if _, proves := l.look(); proves != want || strings.Contains(l.Condition().Trouble, "was full") == want {
				t.Errorf("%s: proves %v, trouble %q", what, proves, l.Condition().Trouble)
			}
		}
		full.Store(true)
		expect("the file is whole", true)
		l.write(l.config.Leases, "")
		errtest.Must(t, os.Chtimes(l.config.Leases, time.Time{}, time.Now()))
		expect("emptied", false)
		full.Store(false)
		expect("dnsmasq has yet to try again", false)
		full.Store(true)
		<-time.After(retryTimeout)
		expect("dnsmasq has not tried again, so it has no leases", true)
	})
}

func TestFileSystemThatIsReadOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLooker(t, range4, line4(8), func(s *Source) { s.kernel.CheckReadOnly = func(string, bool) error { return syscall.EROFS } })
		if _, proves := l.look(); proves || !strings.Contains(l.Condition().Trouble, "read-only") {
			t.Errorf("proves %v, trouble %q", proves, l.Condition().Trouble)
		}
	})
}
