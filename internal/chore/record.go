package chore

import (
	"log/slog"
	"maps"
	"strings"
	"sync"
)

// Snapshot is the one chore that has a finding of its own.
const Snapshot = "take a snapshot"

// Record has the chores that fail. The zero value is ready for use.
type Record struct {
	mu      sync.Mutex
	failing map[string]string
}

// Attach returns a logger that writes where log does. Note keeps in r what it is told with that logger, or with one made from it.
func (r *Record) Attach(log *slog.Logger) *slog.Logger { return slog.New(handler{log.Handler(), r}) }

// Failing returns the last error of each chore that fails.
func (r *Record) Failing() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.failing)
}

// Note records how an attempt has ended; what completes the words "the node cannot". It reports whether the attempt has failed and the one
// before has not, which is when the failure is worth a line in the log. Without a Record that is so for each failure.
func Note(log *slog.Logger, what string, err error) (news bool) {
	h, ok := log.Handler().(handler)
	if !ok {
		return err != nil
	}
	r := h.record
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		delete(r.failing, what)
		return false
	}
	if r.failing == nil {
		r.failing = map[string]string{}
	}
	_, known := r.failing[what]
	r.failing[what] = strings.ToValidUTF8(err.Error(), "?") // protobuf refuses other text
	return !known
}

type handler struct {
	slog.Handler
	record *Record
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(attrs), h.record}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.record}
}
