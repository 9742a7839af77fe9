// Package chore remembers which of the things that a node does again and again in the background have failed at their last attempt, so that
// findings can show them. The record travels with the node's logger, which every part has: whoever logs such a failure calls Note.
//
// Whoever notes a failure must try again, or the finding would outlast its cause.
package chore
