// Package watch delivers the changes that a node's state machine applies, in the order of the log. The readers are the active leasequery
// subscriptions on the same node.
//
// The state machine writes each change to a Feed. Any number of readers follow the feed, each at its own position. The writer never waits
// for a slow reader. If a reader falls too far behind, Feed.After returns false, and the reader gets the missing changes from the store.
package watch
