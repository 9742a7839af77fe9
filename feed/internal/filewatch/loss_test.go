package filewatch

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/internal/host"
)

func TestLossWatch(t *testing.T) {
	// One look a second. A letter is a socket, and ! says that the file looks unwritten.
	for name, tc := range map[string]struct {
		looks  string
		losses int
	}{
		"a restart with a good file":        {"a a a a - b", 0},
		"the server writes its file again":  {"a! a! a! a! a a - b", 0},
		"it stops while it replaces a file": {"a a! - b", 0},
		"it restarts just after that":       {"a! a! b", 0},
		"it opens more sockets":             {"a! a! a! a! ab", 0},
		"it is in another namespace":        {"-! -! -! -! -", 0},
		"it stops":                          {"a! a! a! a! -! -! b b", 1},
		"it restarts between two looks":     {"a! a! a! a! b b", 1},
		"it restarts twice, in vain":        {"a! a! a! b! b! b! c! c", 2},
		"it restarts beside a node":         {"an! an! an! an! bn", 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			losses, w := 0, LossWatch{}
			for look := range strings.FieldsSeq(tc.looks) {
				k := &host.Kernel{ServerSockets: func(bool) []string { return strings.Split(strings.Trim(look, "-!"), "") }}
				if w.CheckLost(k, strings.HasSuffix(look, "!"), true) {
					losses++
				}
				<-time.After(time.Second) // on the fake clock
			}
			if losses != tc.losses {
				t.Errorf("%s: %d losses, want %d", name, losses, tc.losses)
			}
		})
	}
}
