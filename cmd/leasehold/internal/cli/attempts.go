package cli

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// attemptTeller tells people which servers did not answer, and why. What a server has said before is not said again: the first time that
// this happens, one line says that the servers are asked again.
type attemptTeller struct {
	told   io.Writer
	last   map[string]string
	repeat bool
}

// NewAttemptTeller reports on a command's standard error which servers gave no answer, and why.
func NewAttemptTeller(told io.Writer) *attemptTeller {
	return &attemptTeller{told: told, last: map[string]string{}}
}

// Report is a requestor.Config's Report: it tells the command's user of a server that gave no answer.
func (t *attemptTeller) Report(a requestor.Attempt) {
	why := WithoutAddress(a.Server, a.Err.Error())
	switch {
	case t.last[a.Server] != why:
		t.last[a.Server] = why
		Fprintf(t.told, "leasehold: %s: %s\n", a.Server, why)
	case !t.repeat:
		t.repeat = true
		fmt.Fprintln(t.told, "leasehold: still no answer; trying again")
	}
}

// WithoutAddress is what went wrong with an address that a command asked, for a line that begins with that address: it is
// not named again. The address may stand behind the name that it was found by ("node1:547 at 192.0.2.1:547").
func WithoutAddress(address, why string) string {
	address = address[strings.LastIndexByte(address, ' ')+1:]
	for _, again := range []string{"connect to ", "subscription at ", "dial tcp ", "TLS handshake with node "} {
		why = strings.TrimPrefix(why, again+address+": ")
	}
	return strings.TrimPrefix(why, "connect: ")
}

// WrongPort tells a command's user that servers were asked at the port where nodes are administered, if one was.
func WrongPort(servers []string) string {
	for _, s := range servers {
		if strings.HasSuffix(s, ":"+config.GRPCPort) {
			return "\n" + s + ": port " + config.GRPCPort + " is for --cluster of other commands. Nodes answer leasequeries at leasequery.listen, port 547 unless it was changed"
		}
	}
	return ""
}

// MeantPorts tells a command's user, of each address that was given without brackets, and that may have been meant to end
// with a port, how that is written. Such an address is right as it stands, so this is for those that did not answer. It is
// empty if there is none.
func MeantPorts(given []string) string {
	var b strings.Builder
	for _, s := range given {
		i := strings.LastIndexByte(s, ':')
		a, err := netip.ParseAddr(s)
		if err != nil || !a.Is6() || i < 0 {
			continue
		}
		host, err := netip.ParseAddr(s[:i])
		if port, notPort := strconv.ParseUint(s[i+1:], 10, 16); err != nil || notPort != nil || port == 0 {
			continue
		}
		fmt.Fprintf(&b, "\n%s is an address without a port. With port %s it is written %s", s, s[i+1:], net.JoinHostPort(host.String(), s[i+1:]))
	}
	return b.String()
}
