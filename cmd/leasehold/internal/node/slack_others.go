//go:build !linux

package node

// relaxTimers does nothing: only Linux has timer slack.
func relaxTimers() error { return nil }
