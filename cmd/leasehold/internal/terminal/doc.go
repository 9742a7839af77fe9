// Package terminal formats text for people. It quotes untrusted text, so that a terminal shows control characters instead of acting on
// them.
package terminal
