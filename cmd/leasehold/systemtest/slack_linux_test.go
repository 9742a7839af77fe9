package systemtest

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestTimerSlack starts a node with Linux's default, and with a timer slack that an operator has chosen, and looks at each of its threads.
func TestTimerSlack(t *testing.T) {
	for inherited, want := range map[uintptr]string{50_000: "1000000\n", 70_000: "70000\n"} {
		t.Run(fmt.Sprint(inherited), func(t *testing.T) {
			runtime.LockOSThread() // for good: the thread ends with this test, and its slack too
			errtest.Must(t, unix.Prctl(unix.PR_SET_TIMERSLACK, inherited, 0, 0, 0))
			dev, _ := startDev(t, "--nodes", "1")
			threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", dev.Nodes[0].PID))
			if err != nil || len(threads) < 2 {
				t.Fatalf("%d threads: %v", len(threads), err)
			}
			for _, thread := range threads {
				got, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns")
				if errors.Is(err, fs.ErrPermission) {
					t.Skip("the timer slack of another process can only be read with CAP_SYS_NICE")
				}
				if string(got) != want {
					t.Errorf("thread %s: %q ns, want %q; %v", thread.Name(), got, want, err)
				}
			}
		})
	}
}
