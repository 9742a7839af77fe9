package keatest

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// Is reports whether a message has the type T.
func Is[T input.Message](m input.Message) bool {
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

// RowsOf returns the rows of any message.
func RowsOf(m input.Message) []record.Row { return snapshotOf(m).Rows }

// AskedAt returns when the rows of a message were read.
func AskedAt(m input.Message) time.Time { return snapshotOf(m).Asked }

// Discard drops a message.
func Discard(context.Context, input.Message) error { return nil }

// NewState returns the state of a Kea that is known only by its command API.
func NewState(c *kea.Control) *keastate.State { return keastate.New(keastate.Config{Control: c}) }
