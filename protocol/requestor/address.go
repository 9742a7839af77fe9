package requestor

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
)

// ServerPort is the port on which servers listen for leasequeries, over UDP and over TCP (RFC 8415 7.2, RFC 5460 5.1).
const ServerPort = "547"

// ServerAddress normalizes a server's address to host:port. The host can be a name or an IP address, and the port defaults to ServerPort.
// An IPv6 address needs brackets only if a port follows. All functions of this package accept servers in this syntax. The error wraps
// ErrQuery.
func ServerAddress(given string) (string, error) {
	s := strings.TrimSpace(given)
	bare := s
	if inside, ok := strings.CutPrefix(s, "["); ok && strings.HasSuffix(inside, "]") {
		bare = strings.TrimSuffix(inside, "]")
	}
	if _, err := netip.ParseAddr(bare); err == nil {
		return net.JoinHostPort(bare, ServerPort), nil
	}
	if s != "" && !strings.ContainsAny(s, ":/[] ") {
		return net.JoinHostPort(s, ServerPort), nil
	}
	host, port, err := net.SplitHostPort(s)
	if i := strings.LastIndexByte(s, ':'); err != nil && i > 0 {
		if a, no := netip.ParseAddr(s[:i]); no == nil && s[i+1:] != "" {
			return "", fmt.Errorf("%w: server %q: write an IPv6 address with a port as %s", ErrQuery, given, net.JoinHostPort(a.String(), s[i+1:]))
		}
	}
	if err != nil || port == "" || strings.ContainsAny(host, "/ ") {
		return "", fmt.Errorf("%w: server %q: want host or host:port", ErrQuery, given)
	}
	if n, err := net.LookupPort("tcp", port); err != nil || n == 0 {
		return "", fmt.Errorf("%w: server %q: port %q is not a number from 1 to 65535", ErrQuery, given, port)
	}
	return s, nil
}
