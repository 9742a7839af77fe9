package cli

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// attemptPrinter prints which servers did not answer, and why. It does not print the same error of a server twice in a row. The first time an
// error repeats, it prints a single line saying that the command is trying again.
type attemptPrinter struct {
	out          io.Writer
	lastError    map[string]string
	printedRetry bool
}

// NewAttemptTeller returns an attemptPrinter that writes to out, which is normally standard error.
func NewAttemptTeller(out io.Writer) *attemptPrinter {
	return &attemptPrinter{out: out, lastError: map[string]string{}}
}

// Report prints a failed attempt. Use it as requestor.Config.Report.
func (t *attemptPrinter) Report(a requestor.Attempt) {
	why := terminal.WithoutAddress(a.Server, a.Err.Error())
	switch {
	case t.lastError[a.Server] != why:
		t.lastError[a.Server] = why
		terminal.Fprintf(t.out, "leasehold: %s: %s\n", a.Server, why)
	case !t.printedRetry:
		t.printedRetry = true
		fmt.Fprintln(t.out, "leasehold: still no answer; trying again")
	}
}

// WrongPort returns a hint if one of the servers has the gRPC port instead of the leasequery port; else it is empty.
func WrongPort(servers []string) string {
	for _, s := range servers {
		if strings.HasSuffix(s, ":"+config.GRPCPort) {
			return "\n" + s + ": port " + config.GRPCPort + " is for --cluster of other commands. Nodes answer leasequeries at leasequery.listen, port 547 unless it was changed"
		}
	}
	return ""
}

// MeantPorts returns a hint for each IPv6 address without brackets whose last group may be meant as a port; else it is empty. Such an address is
// valid, so use this only for servers that did not answer.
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
