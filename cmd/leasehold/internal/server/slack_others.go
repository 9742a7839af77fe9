//go:build !linux

package server

// relaxTimers does nothing: only Linux has timer slack.
func relaxTimers() error { return nil }
