// Package routine has the ways in which a node's goroutines wait: for some time, for a change, or for an answer.
package routine
