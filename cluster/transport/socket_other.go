//go:build !linux

package transport

import "time"

// setUserTimeout does nothing for Raft's connections here: only Linux has TCP_USER_TIMEOUT; keepalive does what it can.
func setUserTimeout(uintptr, time.Duration) error { return nil }

// acknowledgedOctets returns 0: only Linux tells the number. So the deadline of a snapshot does not move.
func acknowledgedOctets(uintptr) uint64 { return 0 }
