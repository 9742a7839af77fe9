package leaseview

import "github.com/leasehold/leasehold/fsm/binding"

// Walk reads the clients that a query selects, one after the other. Its memory is reused by the next Begin.
type Walk struct {
	Cursor binding.Cursor
	Client binding.Client // its slices are valid until the next call of a method
}

// Begin starts a walk over the clients that q selects in the view.
func (w *Walk) Begin(view binding.View, q binding.Query) { w.Cursor = view.Reselect(w.Cursor, q) }

// Next reads the next client into w.Client. It returns false after the last.
func (w *Walk) Next() bool { return w.Cursor.Next(&w.Client) }

// Forget drops all pointers into the view, which would keep old state in memory.
func (w *Walk) Forget() {
	entries := w.Client.Entries[:cap(w.Client.Entries)]
	clear(entries)
	*w = Walk{Client: binding.Client{Entries: entries[:0]}}
}
