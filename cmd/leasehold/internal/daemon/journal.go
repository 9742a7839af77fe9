package daemon

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"

	"github.com/coreos/go-systemd/v22/journal"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
)

// toJournal tells whether what is written is read by systemd's journal, which takes a priority in front of each line (sd-daemon(3)).
// JOURNAL_STREAM names what it reads (systemd.exec(5)); where that cannot be compared there is no journal.
func toJournal(w io.Writer) bool {
	is, err := journal.StderrIsJournalStream()
	return err == nil && is && w == os.Stderr
}

// priorityOf is how the journal is told a level, so that `journalctl -p warning` shows warnings.
func priorityOf(l slog.Level) string {
	p := journal.PriDebug
	switch {
	case l >= slog.LevelError:
		p = journal.PriErr
	case l >= slog.LevelWarn:
		p = journal.PriWarning
	case l >= slog.LevelInfo:
		p = journal.PriInfo
	}
	return fmt.Sprintf("<%d>", p)
}

// journalLog writes each record as a line with its priority. All that come of one share out.
type journalLog struct {
	slog.Handler
	out *journalWriter
}

// journalWriter puts the priority of the record in hand in front of its line.
type journalWriter struct {
	to io.Writer

	mu       sync.Mutex
	priority string
	line     []byte
}

// Write writes a line of the log with its priority for the journal. It is called once for each record, with mu held.
func (w *journalWriter) Write(line []byte) (int, error) {
	w.line = append(append(w.line[:0], w.priority...), line...)
	_, err := w.to.Write(w.line)
	return len(line), err
}

func (l journalLog) Handle(ctx context.Context, r slog.Record) error {
	l.out.mu.Lock()
	defer l.out.mu.Unlock()
	l.out.priority = priorityOf(r.Level)
	return l.Handler.Handle(ctx, r)
}

func (l journalLog) WithAttrs(a []slog.Attr) slog.Handler {
	return journalLog{l.Handler.WithAttrs(a), l.out}
}

func (l journalLog) WithGroup(name string) slog.Handler {
	return journalLog{l.Handler.WithGroup(name), l.out}
}

// Complain prints why the program ends, with the priority of an error where the journal reads it.
func Complain(message string) {
	text := "leasehold: " + terminal.Lines(message)
	if toJournal(os.Stderr) {
		p := priorityOf(slog.LevelError)
		text = p + strings.ReplaceAll(text, "\n", "\n"+p)
	}
	queue := &logQueue{to: os.Stderr} // a process that has failed must end, even if nobody reads
	fmt.Fprintln(queue, text)
	queue.flush(flushTime)
}
