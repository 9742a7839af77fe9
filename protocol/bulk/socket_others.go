//go:build !linux

package bulk

import (
	"net"
	"time"
)

// limitUnsent does nothing: only Linux has this option for a connection.
func limitUnsent(*net.TCPConn, int) error { return nil }

// silence is known on Linux only; elsewhere DataTimeout, keepalive and TCP itself bound what a vanished peer costs.
func (*retries) silence(*net.TCPConn, time.Duration) time.Duration { return 0 }

// transitOf is known on Linux only; elsewhere an answer counts as arrived when the kernel has it.
func transitOf(net.Conn) (transit, bool) { return transit{}, false }
