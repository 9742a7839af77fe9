package transport

import (
	"time"

	"golang.org/x/sys/unix"
)

func setUserTimeout(fd uintptr, d time.Duration) error {
	return unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
}

// idleTime returns how long the outgoing data of a TCP socket has made no progress. Progress needs both sent data and an acknowledgement: a cut
// line still causes retransmissions, and a frozen peer's host still acknowledges probes.
func idleTime(fd uintptr) (d time.Duration, known bool) {
	info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0, false
	}
	return time.Duration(max(info.Last_data_sent, info.Last_ack_recv)) * time.Millisecond, true
}
