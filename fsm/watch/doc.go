// Package watch reports the changes that the state machine of a node applies, in the order of the log, to readers on that node: the
// subscriptions of active leasequery.
//
// The state machine writes each change to a Feed. Any number of readers follow the feed, each at its own position. The writer never waits
// for a slow reader. If a reader falls too far behind, Feed.After reports this, and the reader gets the missing changes from the store.
package watch
