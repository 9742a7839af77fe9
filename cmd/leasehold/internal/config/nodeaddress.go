package config

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
)

// GRPCPort is the default port of a node's gRPC listener.
const GRPCPort = "5470"

// NodeAddress converts the address of a node, from the command line or a file, to host:port. The argument is a host name or an IP address, with
// or without a port. An IPv6 address without a port needs no brackets.
func NodeAddress(given string) (string, error) {
	s := strings.TrimSpace(given)
	bare := s
	if inside, ok := strings.CutPrefix(s, "["); ok && strings.HasSuffix(inside, "]") {
		bare = strings.TrimSuffix(inside, "]")
	}
	if _, err := netip.ParseAddr(bare); err == nil {
		return net.JoinHostPort(bare, GRPCPort), nil
	}
	if s != "" && !strings.ContainsAny(s, ":/[] ") {
		return net.JoinHostPort(s, GRPCPort), nil
	}
	host, port, err := net.SplitHostPort(s)
	if err != nil || host == "" || port == "" || strings.ContainsAny(host, "/ ") {
		return "", fmt.Errorf("%q: want the address of a node, host or host:port", given)
	}
	if n, err := net.LookupPort("tcp", port); err != nil || n == 0 {
		return "", fmt.Errorf("%q: port %q is not a number from 1 to 65535", given, port)
	}
	return s, nil
}
