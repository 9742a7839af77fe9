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

// isJournal reports whether w goes to systemd's journal, which accepts a priority in front of each line (sd-daemon(3)). It compares standard
// error with the stream that the variable JOURNAL_STREAM names (systemd.exec(5)). After an error, it returns false.
func isJournal(w io.Writer) bool {
	is, err := journal.StderrIsJournalStream()
	return err == nil && is && w == os.Stderr
}

// priorityPrefix returns the line prefix that gives the journal a record's level, so that `journalctl -p warning` shows warnings.
func priorityPrefix(l slog.Level) string {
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

// journalHandler writes each record as a line with its priority. Handlers from WithAttrs and WithGroup share the same journalWriter.
type journalHandler struct {
	slog.Handler
	out *journalWriter
}

// journalWriter puts the priority of the current record in front of its line.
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

func (l journalHandler) Handle(ctx context.Context, r slog.Record) error {
	l.out.mu.Lock()
	defer l.out.mu.Unlock()
	l.out.priority = priorityPrefix(r.Level)
	return l.Handler.Handle(ctx, r)
}

func (l journalHandler) WithAttrs(a []slog.Attr) slog.Handler {
	return journalHandler{l.Handler.WithAttrs(a), l.out}
}

func (l journalHandler) WithGroup(name string) slog.Handler {
	return journalHandler{l.Handler.WithGroup(name), l.out}
}

// Complain prints why the program ends. In systemd's journal, the message gets the priority of an error.
func Complain(message string) {
	text := "leasehold: " + terminal.Lines(message)
	if isJournal(os.Stderr) {
		p := priorityPrefix(slog.LevelError)
		text = p + strings.ReplaceAll(text, "\n", "\n"+p)
	}
	queue := &logQueue{to: os.Stderr} // a process that has failed must end, even if nobody reads
	fmt.Fprintln(queue, text)
	queue.flush(flushTimeout)
}
