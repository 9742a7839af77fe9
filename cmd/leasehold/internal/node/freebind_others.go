//go:build !linux

package node

import "syscall"

// freeBind does nothing: only on Linux can a node listen at an address that the machine does not have yet.
func freeBind(_, _ string, _ syscall.RawConn) error { return nil }
