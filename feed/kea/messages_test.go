package kea

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/sender"
)

// is reports whether a message has the type T.
func is[T input.Message](m input.Message) bool {
	_, ok := m.(T)
	return ok
}

// snapshotOf returns the rows of any message, and when they were read.
func snapshotOf(m input.Message) (s input.Snapshot) {
	switch m := m.(type) {
	case input.Snapshot:
		s = m
	case input.Removed:
		s = input.Snapshot(m)
	case input.Changes:
		s.Rows = m.Rows
	}
	return s
}

func rowsOf(m input.Message) []record.Row { return snapshotOf(m).Rows }
func askedAt(m input.Message) time.Time   { return snapshotOf(m).Asked }

func discard(context.Context, input.Message) error { return nil }

func stateOf(c *Control) *keastate.State { return keastate.New(keastate.Config{Control: c}) }

// listOnce passes one list of Kea to a run whose inputs do not run.
func listOnce(ctx context.Context, run *sender.Run) error {
	return run.Lister.Reader.(*pages.PageReader).Resync(ctx, "a test", func(ctx context.Context, m input.Message) error { return run.Handle(ctx, merge.Lister, m) })
}

// response is the answer of a Kea that a test plays.
type response struct {
	Result    int    `json:"result"`
	Text      string `json:"text,omitempty"`
	Arguments any    `json:"arguments,omitempty"`
}

func write(w http.ResponseWriter, status int, answer []response) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(answer) // the client notices a failure
}
