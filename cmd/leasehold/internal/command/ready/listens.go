package ready

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/internal/notready"
	"github.com/leasehold/leasehold/internal/typed"
)

// StatusNotListening is the exit status of --listens for a node that must not get the address. Releases without that flag never exit with it,
// so generated files that test for it work with them too.
const StatusNotListening = 3

// checkListens returns an error unless the node listens at all addresses of --listens. It does not matter whether the node is ready.
func (f *readyFlags) checkListens(ctx context.Context) error {
	var wanted []netip.Addr
	for _, s := range f.listens {
		a, err := typed.Address(s)
		if err != nil {
			return fmt.Errorf("--listens: %w", err)
		}
		wanted = append(wanted, a.Unmap())
	}
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	if err := checkListenAddresses(ctx, f.http, wanted); err != nil {
		return cli.ExitStatus{Code: StatusNotListening, Message: err.Error()}
	}
	return nil
}

func checkListenAddresses(ctx context.Context, node string, wanted []netip.Addr) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+node+"/readyz", nil)
	if err != nil {
		return fmt.Errorf("--http %q: %w", node, err)
	}
	r, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return fmt.Errorf("ask the node at %s where it listens: %w", node, err)
	}
	defer r.Body.Close()
	has := r.Header.Values(notready.ListensHeader)
	for _, a := range wanted {
		all, key := "::", "leasequery.listen"
		if a.Is4() {
			all, key = "0.0.0.0", "leasequery.listen_ipv4"
		}
		if !slices.Contains(has, all) && !slices.Contains(has, a.String()) {
			return fmt.Errorf("the node does not listen at %v, only at %s: see its %s", a, strings.Join(has, " and "), key)
		}
	}
	return nil
}
