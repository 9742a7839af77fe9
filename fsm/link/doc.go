// Package link keeps the replicated table of links: the prefixes of each link, its relay addresses, and the names that sources give it. The
// package also decides on which link a binding belongs (Table.Home). The type Links is a snapshot of the table for readers.
//
// A link is identified by its set of prefixes, so sources that define the same set share one link. A link is called configured while a
// source defines it. If no configured link fits a binding, the table automatically creates a link with a single prefix (a "made-up" link).
//
// The rules follow RFC 8415 13.1 (the link-address closest to a relayed client decides the client's link), and RFC 5007 4.1.2.2 and RFC
// 5460 5.2.1 (answers are grouped by client and link). Table.Home depends only on the configured links and on the binding itself, never on
// made-up links. So the order of reports does not affect the link of a binding. A binding's address, relay and pool take precedence over
// the link name that the source sends.
//
// One goroutine writes, in the order of the log. Any goroutine may read a Links value, because it is immutable.
package link
