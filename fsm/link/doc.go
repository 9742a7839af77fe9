// Package link keeps the replicated table of links: the prefixes of each link, its relay addresses, and the names that sources give it. It
// also decides on which link a binding belongs (Table.Home). Links is a snapshot of the table for readers.
//
// A link is identified by its set of prefixes, so sources that define the same set share one link. A link is called configured while a
// source defines it. If no configured link fits a binding, the table makes up a link with a single prefix.
//
// The rules follow RFC 8415 13.1 (a relayed client is on the link of the link-address closest to it), and RFC 5007 4.1.2.2 and RFC 5460
// 5.2.1 (answers are by client and link). Home depends only on the configured links and on the binding itself, never on made-up links. So
// the order of reports does not affect the link of a binding. A binding's address, relay and pool take precedence over the link name that
// its source sends (see PreferProof).
//
// One goroutine writes, in the order of the log. Any goroutine may read Links, which never changes.
package link
