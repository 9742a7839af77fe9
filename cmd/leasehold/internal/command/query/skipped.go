package query

import (
	"io"
	"sync"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// maxSkipWarnings is the maximum number of warnings about skipped messages and clients. Further warnings are only counted.
const maxSkipWarnings = 20

// skipReporter prints warnings about malformed messages and clients that are skipped in an answer.
type skipReporter struct {
	stderr io.Writer

	mu      sync.Mutex
	count   int
	clients int // how many clients were skipped completely
}

// reportMessage warns that a server's message was discarded.
func (l *skipReporter) reportMessage(server string, why error) {
	l.warnf("discarded a message of %s: %v", server, why)
}

// reportClient warns if some of a client's data cannot be read. It reports whether the whole client must be skipped.
func (l *skipReporter) reportClient(c *requestor.Client) bool {
	switch {
	case c.Flaw == nil:
		return false
	case !c.Unreadable:
		l.warnf("left out of client %s: %v", binding.FormatDUID(c.DUID), c.Flaw)
		return false
	case len(c.DUID) == 0:
		l.warnf("left out a client: %v", c.Flaw)
	default:
		l.warnf("left out client %s: %v", binding.FormatDUID(c.DUID), c.Flaw)
	}
	l.clients++
	return true
}

func (l *skipReporter) warnf(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.count++; l.count <= maxSkipWarnings {
		terminal.Fprintf(l.stderr, "leasehold: "+format+"\n", args...)
	}
}

// printSummary prints how many warnings were suppressed after the first maxSkipWarnings.
func (l *skipReporter) printSummary() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if more := l.count - maxSkipWarnings; more > 0 {
		terminal.Fprintf(l.stderr, "leasehold: %s left out\n", binding.FormatCount(more, "more message or client was", "more messages or clients were"))
	}
}
