package binding

// Mark is a reference to one change of a client's bindings on a link. It holds the sequence number of the change and the client's position
// in the store.
type Mark struct {
	Change uint64 // the sequence number of the change; see History
	Place  uint64 // the client's position in the store, for History.At; opaque, and the same for all changes of the client on this link
}

// changeBits is the number of low bits in a change number that count the changes within one millisecond of cluster time.
const changeBits = 20

// ChangeTime returns the cluster time at which the change with this number was made (RFC 7653 6.3.2: time of change).
func ChangeTime(change uint64) Time { return Time(change >> changeBits) }

// ChangesFrom converts the cluster time t to a change number, for readers of a History. All changes made at t or later have a higher number
// than the result. No earlier change has a higher number.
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
	// HistorySince returns the time from which the history is complete. The store still has every change and every ended binding since that
	// time.
	HistorySince() Time
	// HistoryAfter returns the change number after which the history is complete. A reader that has read up to this number, or further, has
	// missed nothing. HistoryAfter is more exact than HistorySince. The difference matters if a reader has already seen the newest ended
	// binding, and the store prunes that binding while the reader waits.
	HistoryAfter() uint64
	// LinksChanged returns a counter that grows whenever the definition of a link changes. After such a change, the link-address of a query
	// may select different links. The counter is local to this node.
	LinksChanged() uint64
	// Reselected returns when an IPv6 link-address last started or stopped selecting a link because a link definition changed. Links without clients are
	// ignored.
	Reselected() Time
	// LinkOf returns the link on which a change happened, without reading the changed client.
	LinkOf(m Mark) LinkID
	// Oldest appends to dst the changes with a number > after, oldest first, until dst is at its capacity. An ended binding is one
	// change. A client's active bindings that came through the same relays share one change: the newest.
	// If Oldest appends nothing, there are no such changes.
	Oldest(after uint64, dst []Mark) []Mark
	// At finds the entry whose last change is m, and stores that entry's client in *out, including the client's ended bindings. At returns
	// false if the entry has changed again since m, or was removed. *out is valid until the next call.
	At(m Mark, out *Client) bool
	// Since reads the recent changes of one client. c.DUID and the store position m.Place identify the client. The method stores in *c the client's entries that
	// changed after m. If m.Change is 0, it stores all entries, including ended ones. The result is false if another client has the same store position. *c
	// is valid until the next call.
	//
	// The method exists for speed: a subscription that used only At would read all of a client's ended bindings, perhaps thousands, at each change.
	Since(m Mark, c *Client) (alone bool)
	// Keeps reports whether this view still contains the ended binding *end, which the caller has read from an earlier view. c.DUID and the
	// argument place (see Mark.Place) identify the client.
	Keeps(place uint64, c *Client, end *Entry) bool
}

// Feed reports changes of bindings as this node applies them.
type Feed interface {
	// After appends to dst the changes whose number is higher than the argument after. It appends them in order, until dst is at its
	// capacity. ok is false if the feed has already dropped some of these changes; use History.Oldest then.
	//
	// A view that is taken after the call contains all returned changes. So does any view whose History.Change is at least the highest
	// returned number. A view may also contain changes that the feed does not have yet. So a reader is up to date only when it has read up
	// to the view's History.Change.
	After(after uint64, dst []Mark) (marks []Mark, ok bool)
	// Changed returns a channel that is closed when the next change has been applied. A view taken then contains the change. Call Changed
	// before reading, so that no change is missed.
	Changed() <-chan struct{}
}
