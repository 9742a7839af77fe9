// Package documents puts the cluster's documents, such as the policy, in force on one node. That may take a while, so it does not happen on the
// goroutine that applies the log. Package leader changes documents.
package documents
