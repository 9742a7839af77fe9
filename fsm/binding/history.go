package binding

// Mark identifies one change of a client on a link.
type Mark struct {
	Change uint64 // the number of the change
	Place  uint64 // the client's position in the store, for History.At; opaque, and equal in all marks of a client
}

// changeBits is the number of low bits in a change number that count the changes within one millisecond of cluster time.
const changeBits = 20

// ChangeTime returns the cluster time at which the change with this number was made (RFC 7653 6.3.2: time of change).
func ChangeTime(change uint64) Time { return Time(change >> changeBits) }

// ChangesFrom converts the cluster time t to a change number, for readers of a History. Exactly the changes made at t or later have higher
// numbers.
func ChangesFrom(t Time) uint64 {
	if t <= 0 {
		return 0
	}
	return uint64(t)<<changeBits - 1
}

// History is a View that also knows the order of changes. Active leasequery (RFC 7653) reads it, and so does bulk leasequery with a time
// range. Changes are numbered in the order of the log, and have the same numbers on every node. Changes of IPv4 leases have numbers too,
// but Oldest, At and Since never return an IPv4 client.
type History interface {
	View
	// Change returns the number of the newest change.
	Change() uint64
	// HistorySince returns the time since which the history is complete: no change and no ended binding has been forgotten.
	HistorySince() Time
	// HistoryAfter returns the change number after which the history is complete. A reader at this number or a higher one has missed
	// nothing. HistorySince cannot show this for a reader that has already seen the newest end, if that end is pruned while the reader
	// waits.
	HistoryAfter() uint64
	// LinksChanged returns a counter that grows whenever the definition of a link changes, so that a query's link-address may select other
	// links. The counter is local to this node.
	LinksChanged() uint64
	// Oldest appends to dst, up to its capacity, the oldest marks with a change number above after, in order. Each stored end has a mark.
	// The active bindings of a client have one mark for each relay chain: the newest. If nothing is appended, there are no such marks.
	Oldest(after uint64, dst []Mark) []Mark
	// At fills out with the client that has an entry whose last change is m, including the client's ended bindings. It returns false if
	// there is no such entry: the entry has changed again and has a later mark, or it was removed. out is valid until the next call.
	At(m Mark, out *Client) bool
}

// Tracker is a History that can report what has happened to a client since an earlier view. Subscriptions need it for clients with
// thousands of ended bindings: if each change read all of them again, the work would grow with the square of the number of changes.
type Tracker interface {
	History
	// Since fills c with the entries of the client c.DUID at m.Place that changed after m. If m.Change is 0, it returns all entries,
	// including ended ones. alone is false if another client has the same place. c is valid until the next call.
	Since(m Mark, c *Client) (alone bool)
	// Keeps reports whether this view still has end, an ended binding of the client c.DUID at place that was read from an earlier view.
	Keeps(place uint64, c *Client, end *Entry) bool
}

// Feed reports changes of bindings as this node applies them.
type Feed interface {
	// After appends to dst, up to its capacity, the changes with a number above after, in order. ok is false if the feed does not reach
	// back that far; use History.Oldest then.
	//
	// A view contains all returned changes if it is taken after the call, or if its Change is at least their highest number. A view may
	// also contain changes that the feed does not have yet. So a reader is up to date only when its position has reached the view's Change.
	After(after uint64, dst []Mark) (marks []Mark, ok bool)
	// Changed returns a channel that is closed when the next change has been applied. A view taken then contains the change. Call Changed
	// before reading, so that no change is missed.
	Changed() <-chan struct{}
}
