//go:build !linux

package node

import "syscall"

// freeBind does nothing: only on Linux does a node listen at an address that comes later.
func freeBind(_, _ string, _ syscall.RawConn) error { return nil }
