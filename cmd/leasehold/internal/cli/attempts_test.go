package cli_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// TestAttemptsAreToldOnce: a server that goes on failing for one reason fills no screen, and another reason is told.
func TestAttemptsAreToldOnce(t *testing.T) {
	var said strings.Builder
	teller := cli.NewAttemptTeller(&said)
	refused := errors.New("connect to [::1]:1: dial tcp [::1]:1: connect: connection refused")
	for range 4 {
		teller.Report(requestor.Attempt{Server: "[::1]:1", Err: refused})
	}
	teller.Report(requestor.Attempt{Server: "[::1]:1", Err: requestor.ErrSilent})
	want := "leasehold: [::1]:1: connection refused\nleasehold: still no answer; trying again\nleasehold: [::1]:1: " + requestor.ErrSilent.Error() + "\n"
	if said.String() != want {
		t.Errorf("said %q, want %q", said.String(), want)
	}
}

// TestAddressIsNamedOnce: also where it was found by a name.
func TestAddressIsNamedOnce(t *testing.T) {
	const why = "connect to 192.0.2.1:547: dial tcp 192.0.2.1:547: connect: connection refused"
	for _, address := range []string{"192.0.2.1:547", "node1:547 at 192.0.2.1:547"} {
		if got := terminal.WithoutAddress(address, why); got != "connection refused" {
			t.Errorf("%s: %s", address, got)
		}
	}
}

// TestMeantPorts: a port behind an IPv6 address without brackets is part of the address, and whoever is not answered is told so.
func TestMeantPorts(t *testing.T) {
	for given, want := range map[string]string{
		"::1:5555": "[::1]:5555", "2001:db8::1:547": "[2001:db8::1]:547", "2001:db8::1": "", "::1": "", "::1:abcd": "", "::1:0": "",
		"127.0.0.1": "", "node1:547": "", "[::1]:547": "", "": "", "2001:db8::1:70000": "",
	} {
		if got := cli.MeantPorts([]string{given}); (want == "") != (got == "") || !strings.HasSuffix(got, want) {
			t.Errorf("%q: %q, want it to end with %q", given, got, want)
		}
	}
}
