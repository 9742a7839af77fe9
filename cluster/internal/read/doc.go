// Package read confirms that a node is up to date: that it has applied every entry which was committed when it asked.
//
// The node asks the leader for a read index (ask.go). The leader takes its commit index, and has a majority confirm its term (serve.go). When
// the node has applied that index, it has a confirmation, and remembers when it asked (confirmer.go). What a node may answer without a new
// confirmation is decided in package serving.
package read
