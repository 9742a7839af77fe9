package node

import (
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Timer slack is how much later than asked Linux may end a thread's sleep, so that it can serve several timers with one interrupt.
const (
	defaultSlack = 50 * time.Microsecond // Linux's default
	nodeSlack    = time.Millisecond      // must be less than a node's shortest timer, which is the 2 ms between writes to subscribers
)

// relaxTimers sets the timer slack of all threads to nodeSlack. It does nothing if the operator has set another value than the default
// (TimerSlackNSec of systemd).
//
// After a system call, the monitor thread of Go's runtime wakes every 20 µs for a while. A node makes many short calls with pauses between
// them, so that thread would wake thousands of times a second, and each time interrupt an answer. A larger slack has a cost: the runtime may
// notice later that a thread waits for the disk, or that it can move a goroutine to an idle processor. In a program that is built with cgo,
// the error wraps syscall.ENOTSUP.
func relaxTimers() error {
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		return fmt.Errorf("read timer slack: %w", err)
	}
	if time.Duration(slack) != defaultSlack {
		return nil
	}
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(nodeSlack), 0); errno != 0 {
		return fmt.Errorf("set timer slack: %w", errno)
	}
	return nil
}
