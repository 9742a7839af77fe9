package audit

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/leasehold/leasehold/internal/chore"
	"github.com/leasehold/leasehold/internal/safejson"
)

// marker is the log message that identifies audit records in the node's ordinary log.
const marker = "audit"

// pipePatience is how long a record waits for the reader if the file is a pipe, such as /dev/stdout in a container.
const pipePatience = 50 * time.Millisecond

// Log writes audit records. Create it with Open. It is safe for concurrent use. A nil *Log discards all records.
type Log struct {
	own   *slog.Logger // the node's ordinary log
	lines slog.Handler // writes to the audit file; nil if there is no file
	file  *file
}

// Open opens the audit file at path for appending, and creates it with mode 0600 if it does not exist. If path is empty, the
// records go to the logger in the argument log, with the message "audit", regardless of the log level.
func Open(path string, log *slog.Logger) (*Log, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	l := &Log{own: log}
	if path == "" {
		return l, nil
	}
	l.file = &file{path: path}
	if err := l.file.open(0); err != nil {
		return nil, err
	}
	l.lines = slog.NewJSONHandler(safejson.Writer{To: l.file}, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.LevelKey || a.Key == slog.MessageKey {
			return slog.Attr{} // they are the same in every line
		}
		return a
	}})
	return l, nil
}

// Write appends a record to the audit log. If writing to the file fails, the record goes to the node's ordinary log, together
// with the error.
func (l *Log) Write(r Record) {
	if l == nil {
		return
	}
	ctx, line := context.Background(), r.line(time.Now())
	if l.lines != nil {
		var reopening error // then the record goes to the moved file
		if l.file.moved() {
			reopening = l.Reopen()
		}
		err := l.lines.Handle(ctx, line)
		chore.Note(l.own, "write the audit log", cmp.Or(err, reopening))
		if err == nil {
			return
		}
		line.AddAttrs(slog.String("not_in_file", err.Error()))
	}
	_ = l.own.Handler().Handle(ctx, line) // an error of the ordinary log cannot be reported anywhere
}

// Reopen opens the audit file again. Write does that by itself after a program such as logrotate has moved the file. If opening
// fails, the previous file stays in use.
func (l *Log) Reopen() error {
	if l == nil || l.file == nil {
		return nil
	}
	return l.file.open(syscall.O_NONBLOCK) // a running node must not wait for the reader of a pipe
}

// Close closes the audit file. Later records go to the node's ordinary log.
func (l *Log) Close() error {
	if l == nil || l.file == nil {
		return nil
	}
	return l.file.close()
}

// file is a file to which whole lines are appended.
type file struct {
	path string

	mu   sync.Mutex
	to   *os.File // nil once it is closed
	torn bool     // the last line was written in part, on a full disk
}

func (f *file) open(flags int) error {
	to, err := os.OpenFile(f.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY|flags, 0o600)
	if err != nil {
		return fmt.Errorf("open the audit log: %w", err)
	}
	f.mu.Lock()
	former := f.to
	f.to, f.torn = to, false
	f.mu.Unlock()
	if former != nil {
		if err := former.Close(); err != nil {
			return fmt.Errorf("close the former audit log: %w", err)
		}
	}
	return nil
}

// moved reports whether the path no longer leads to the open file.
func (f *file) moved() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	open, err := f.to.Stat()
	if err != nil { // it is closed
		return false
	}
	named, err := os.Stat(f.path)
	return err != nil || !os.SameFile(open, named)
}

func (f *file) close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.to == nil {
		return nil
	}
	to := f.to
	f.to = nil
	if err := to.Close(); err != nil {
		return fmt.Errorf("close the audit log: %w", err)
	}
	return nil
}

// Write appends a line to the audit log's file.
func (f *file) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.to == nil {
		return 0, os.ErrClosed
	}
	_ = f.to.SetWriteDeadline(time.Now().Add(pipePatience)) // a regular file has no deadlines, and no reader to wait for
	if f.torn {
		if _, err := io.WriteString(f.to, "\n"); err != nil {
			return 0, err
		}
		f.torn = false
	}
	n, err := f.to.Write(line)
	f.torn = err != nil && n > 0
	return n, err
}
