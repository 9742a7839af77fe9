package query

import (
	"io"
	"sync"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// maxLeftOut is how many things that were left out are told one by one.
const maxLeftOut = 20

// leftOut tells people what could not be used of what servers said, for those that get some of their messages wrong.
type leftOut struct {
	told io.Writer

	mu      sync.Mutex
	count   int
	clients int // of which nothing was printed
}

// message tells, for `leasehold query`, of a server's message that was discarded.
func (l *leftOut) message(server string, why error) {
	l.tell("discarded a message of %s: %v", server, why)
}

// client tells, for `leasehold query`, what of a client cannot be read. It is true if that is everything.
func (l *leftOut) client(c *requestor.Client) bool {
	switch {
	case c.Flaw == nil:
		return false
	case !c.Unreadable:
		l.tell("left out of client %s: %v", binding.FormatDUID(c.DUID), c.Flaw)
		return false
	case len(c.DUID) == 0:
		l.tell("left out a client: %v", c.Flaw)
	default:
		l.tell("left out client %s: %v", binding.FormatDUID(c.DUID), c.Flaw)
	}
	l.clients++
	return true
}

func (l *leftOut) tell(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.count++; l.count <= maxLeftOut {
		terminal.Fprintf(l.told, "leasehold: "+format+"\n", args...)
	}
}

// end tells how much more there was in the answer that could not be read.
func (l *leftOut) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if more := l.count - maxLeftOut; more > 0 {
		terminal.Fprintf(l.told, "leasehold: %s left out\n", binding.FormatCount(more, "more message or client was", "more messages or clients were"))
	}
}
