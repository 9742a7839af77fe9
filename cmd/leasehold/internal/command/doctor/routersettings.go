package doctor

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
)

// checkKernelSettings checks that the settings in /proc/sys suit a router with the given number of routes.
func (e *examination) checkKernelSettings(sys fs.FS, routes int) {
	number := func(name string) int { // returns -1 if there is no such setting
		text, _ := fs.ReadFile(sys, name)
		n, err := strconv.Atoi(strings.TrimSpace(string(text)))
		if err != nil {
			return -1
		}
		return n
	}
	forced, _ := fs.Glob(sys, "net/ipv6/conf/*/force_forwarding") // since Linux 6.17 single interfaces can forward
	if number("net/ipv6/conf/all/forwarding") == 0 && !slices.ContainsFunc(forced, func(name string) bool { return number(name) > 0 }) {
		e.add(diagnose.RoutesForwarding, &diagnose.Finding{Title: "This router does not forward IPv6", Evidence: "net.ipv6.conf.all.forwarding is 0"})
	}
	// This limit is visible only in the initial network namespace.
	if limit := number("net/ipv6/neigh/default/gc_thresh3"); limit >= 0 && limit < 2*routes {
		e.add(diagnose.RoutesNeighbours, &diagnose.Finding{
			Title:    "The neighbour table is too small for the routes",
			Evidence: fmt.Sprintf("net.ipv6.neigh.default.gc_thresh3 is %d, for %d routes", limit, routes),
			Commands: []string{fmt.Sprintf("sysctl net.ipv6.neigh.default.gc_thresh2=%d net.ipv6.neigh.default.gc_thresh3=%d", 3*routes, 4*routes)},
		})
	}
}

// checkNetworkd checks that systemd-networkd does not remove routes from the interfaces that match the patterns.
func (e *examination) checkNetworkd(ctx context.Context, patterns []string) {
	if commandOutput(ctx, "systemctl", "is-active", "systemd-networkd") != "active" ||
		!managesForeignRoutes(commandOutput(ctx, "systemd-analyze", "cat-config", "systemd/networkd.conf")) {
		return
	}
	interfaces, _ := net.Interfaces() // router.Examine has already reported this error
	for _, i := range interfaces {
		state, _ := os.ReadFile("/run/systemd/netif/links/" + strconv.Itoa(i.Index))
		matches := func(pattern string) bool { ok, _ := path.Match(pattern, i.Name); return ok }
		if strings.Contains(string(state), "\nNETWORK_FILE=") && slices.ContainsFunc(patterns, matches) {
			e.add(diagnose.RoutesNetworkd, &diagnose.Finding{
				Title: "systemd-networkd can remove the customers' routes", Evidence: "it manages " + i.Name + ", and ManageForeignRoutes is not off",
			})
			return
		}
	}
}

// managesForeignRoutes reports whether ManageForeignRoutes is on. conf is networkd.conf followed by its drop-ins, and the last setting
// wins.
func managesForeignRoutes(conf string) bool {
	manages := true
	for line := range strings.Lines(conf) {
		if key, value, _ := strings.Cut(line, "="); strings.TrimSpace(key) == "ManageForeignRoutes" {
			manages = !slices.Contains([]string{"0", "no", "n", "false", "f", "off"}, strings.ToLower(strings.TrimSpace(value)))
		}
	}
	return manages
}

// commandOutput runs a systemd tool and returns its output, whatever its exit status. The output is empty on a machine without systemd.
func commandOutput(ctx context.Context, program string, args ...string) string {
	ctx, cancel := context.WithTimeout(ctx, 5*checkTimeout)
	defer cancel()
	out, _ := exec.CommandContext(ctx, program, args...).Output()
	return strings.TrimSpace(string(out))
}
