//go:build !linux

package transport

import "time"

// setUserTimeout does nothing for Raft's connections here: only Linux has TCP_USER_TIMEOUT; keepalive does what it can.
func setUserTimeout(uintptr, time.Duration) error { return nil }

// idleTime knows nothing here: only Linux tells the progress of a socket. So deadlines do not move.
func idleTime(uintptr) (d time.Duration, known bool) { return 0, false }
