package query

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// TestRefusedPortIsExplained: who asks a port where nobody listens reads where nodes do.
func TestRefusedPortIsExplained(t *testing.T) {
	for _, tc := range []struct {
		server string
		err    error
		want   string
	}{
		{"[::1]:547", syscall.ECONNREFUSED, "--server '[::1]:1547'"},
		{"localhost:547 at 127.0.0.1:547", syscall.ECONNREFUSED, "--server '[::1]:1547'"},
		{"[2001:db8::1]:5473", syscall.ECONNREFUSED, "leasequery.listen, port 547 unless it was changed"},
		{"[::1]:547", requestor.ErrSilent, ""},
	} {
		got := usualPortHint(&requestor.AttemptsError{Attempts: []requestor.Attempt{{Server: tc.server, Err: tc.err}}})
		if !strings.HasSuffix(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("%s: %q, want %q", tc.server, got, tc.want)
		}
	}
}

// TestHintsFitWhatFailed: what to look at next is said only where it may help.
func TestHintsFitWhatFailed(t *testing.T) {
	for name, tc := range map[string]struct {
		failed                error
		status, silent, byUDP bool
	}{
		"turned away":       {fmt.Errorf("query: %w", requestor.ErrTurnedAway), true, false, true},
		"no leader":         {&requestor.StatusError{Status: dhcpv6.StatusQueryTerminated}, true, false, false},
		"refused":           {&requestor.StatusError{Status: dhcpv6.StatusNotAllowed}, false, false, false},
		"silent":            {fmt.Errorf("%w: no answer", requestor.ErrSilent), false, true, false},
		"nobody listens":    {fmt.Errorf("%w: %w", requestor.ErrSilent, syscall.ECONNREFUSED), false, false, true},
		"another, anything": {errors.New("look up"), false, false, false},
	} {
		failed := &requestor.AttemptsError{Attempts: []requestor.Attempt{{Err: tc.failed}}}
		if status, silent := notReadyHint(failed) != "", udpSilenceHint(failed) != ""; status != tc.status || silent != tc.silent {
			t.Errorf("%s: points to status: %v, explains silence: %v; want %v, %v", name, status, silent, tc.status, tc.silent)
		}
		if byUDP := strings.Contains(tryUDPHint(failed, dhcpv6.QueryByAddress), "--udp"); byUDP != tc.byUDP {
			t.Errorf("%s: points to --udp: %v, want %v", name, byUDP, tc.byUDP)
		}
	}
}

// TestTheAddressToAllowIsNamed: who is refused reads which address the nodes have to know.
func TestTheAddressToAllowIsNamed(t *testing.T) {
	for from, want := range map[netip.Addr]string{
		netip.MustParseAddr("2001:db8::5"): "which asks from 2001:db8::5. To allow it, an operator runs:\n  leasehold relays add NAME 2001:db8::5\nIf there is NAT",
		netip.MustParseAddr("192.0.2.5"):   "\n  leasehold relays add NAME 192.0.2.5\n",
		netip.MustParseAddr("::1"):         "\n  leasehold relays add this-machine ::1\n",
		{}:                                 "\n  leasehold relays add NAME ADDRESS\n",
	} {
		if got := addToPolicyHint(from); !strings.Contains(got, want) {
			t.Errorf("%v: %s, want %s", from, got, want)
		}
	}
}
