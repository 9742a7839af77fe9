package ready

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/internal/notready"
)

func TestListens(t *testing.T) {
	for _, tc := range []struct {
		has, asked string
		want       bool
	}{
		{"::", "2001:db8::547", true}, {"::", "192.0.2.67", false}, {":: 0.0.0.0", "192.0.2.67", true},
		{":: 192.0.2.67", "192.0.2.67", true}, {":: 192.0.2.1", "192.0.2.67", false},
		{"2001:db8::1 0.0.0.0", "2001:db8::547", false}, {"2001:db8::547", "2001:DB8:0::547", true},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header()[notready.ListensHeader] = strings.Fields(tc.has)
			w.WriteHeader(http.StatusServiceUnavailable) // readiness does not count
		}))
		for _, want := range []bool{tc.want, false} { // the second time the node is gone
			_, _, err := inProcess(t, "ready", "--http", node.URL, "--timeout", "1m", "--listens", tc.asked)
			if status, _ := errors.AsType[cli.ExitStatus](err); want && err != nil || !want && status.Code != StatusNotListening {
				t.Errorf("a node at %q, asked for %s: %v; want that it listens: %t", tc.has, tc.asked, err, want)
			}
			node.Close()
		}
	}
}
