package binding

// Mark is one change of a client on a link.
type Mark struct {
	Change uint64 // the number of the change
	Place  uint64 // where its client is, for History.At, and the same in all marks of a client; nothing else may be read from it
}

// changeBits is how many bits of a change's number count within one millisecond of the closed time.
const changeBits = 20

// ChangeTime is the closed time at which the change of a binding with the number was made (RFC 7653 6.3.2: time of change).
func ChangeTime(change uint64) Time { return Time(change >> changeBits) }

// ChangesFrom is a number, for readers of a History, after which lie all changes made at the closed time t or later, and none made before.
func ChangesFrom(t Time) uint64 {
	if t <= 0 {
		return 0
	}
	return uint64(t)<<changeBits - 1
}

// History is a View that knows the order of changes: what bulk leasequery with times and active leasequery (RFC 7653) read.
// Changes are numbered in the order of the log, the same on every node. Those of IPv4 leases have numbers too, but Oldest, At and Since
// never show an IPv4 client.
type History interface {
	View
	// Change is the number of the newest change.
	Change() uint64
	// HistorySince is the time from which on every change and every end is still to be found.
	HistorySince() Time
	// HistoryAfter is the number after which every change and every end is still to be found: a reader at that number, or after
	// it, has missed nothing. HistorySince cannot tell that of a reader who has seen the newest end and waits while it is pruned.
	HistoryAfter() uint64
	// LinksChanged grows whenever the definition of a link has changed, so that a query's link-address may select others. It
	// counts on this node alone.
	LinksChanged() uint64
	// Oldest appends to dst, up to its capacity, marks that follow the number after: that of every end that is kept, and the newest of
	// what every client has in force behind each relay chain; the oldest of all these, in order. None appended means that there is none.
	Oldest(after uint64, dst []Mark) []Mark
	// At fills out with the client, ends included, that has an entry with exactly the change m. It is false if there is none: the
	// entry has changed since, and has a later mark, or is gone. out is valid until the next call.
	At(m Mark, out *Client) bool
}

// Tracker is a History that can report what has happened to a client since an earlier view. Subscriptions need it for clients with
// thousands of ended bindings: if each change read all of them again, the work would grow with the square of the number of changes.
type Tracker interface {
	History
	// Since fills c with the entries of the client c.DUID, at the place of m, that changed after m. If m.Change is 0, these are all, ends included.
	// alone is false if another client has the same place. c is valid until the next call.
	Since(m Mark, c *Client) (alone bool)
	// Keeps reports whether an end of the client c.DUID at the place, from an earlier view, is still there.
	Keeps(place uint64, c *Client, end *Entry) bool
}

// Feed reports changes of bindings as this node applies them.
type Feed interface {
	// After appends to dst, up to its capacity, the changes that follow the number after, in order. ok is false when the feed does
	// not reach so far back: History.Oldest does. A view shows them all if it is taken after the call, or if its Change is not
	// below theirs. A view may also show changes that the feed does not have yet: nothing is left to be told only to a reader
	// whose position is not below the view's Change.
	After(after uint64, dst []Mark) (marks []Mark, ok bool)
	// Changed is closed when the next change has been applied; a view taken then shows it. Ask for it before looking.
	Changed() <-chan struct{}
}
