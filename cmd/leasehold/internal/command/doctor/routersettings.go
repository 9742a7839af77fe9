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

// kernelSettings checks the settings in /proc/sys of a router with so many routes.
func (e *examination) kernelSettings(sys fs.FS, routes int) {
	number := func(name string) int { // -1: there is no such setting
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
	// Only the first network namespace shows this limit.
	if limit := number("net/ipv6/neigh/default/gc_thresh3"); limit >= 0 && limit < 2*routes {
		e.add(diagnose.RoutesNeighbours, &diagnose.Finding{
			Title:    "The neighbour table is too small for the routes",
			Evidence: fmt.Sprintf("net.ipv6.neigh.default.gc_thresh3 is %d, for %d routes", limit, routes),
			Commands: []string{fmt.Sprintf("sysctl net.ipv6.neigh.default.gc_thresh2=%d net.ipv6.neigh.default.gc_thresh3=%d", 3*routes, 4*routes)},
		})
	}
}

// networkd checks that systemd-networkd leaves the routes on the interfaces that match the patterns alone.
func (e *examination) networkd(ctx context.Context, patterns []string) {
	if output(ctx, "systemctl", "is-active", "systemd-networkd") != "active" ||
		!managesForeignRoutes(output(ctx, "systemd-analyze", "cat-config", "systemd/networkd.conf")) {
		return
	}
	interfaces, _ := net.Interfaces() // routes.Examine has reported it if they cannot be listed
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

// managesForeignRoutes reads networkd.conf followed by its drop-ins: the last setting counts.
func managesForeignRoutes(conf string) bool {
	manages := true
	for line := range strings.Lines(conf) {
		if key, value, _ := strings.Cut(line, "="); strings.TrimSpace(key) == "ManageForeignRoutes" {
			manages = !slices.Contains([]string{"0", "no", "n", "false", "f", "off"}, strings.ToLower(strings.TrimSpace(value)))
		}
	}
	return manages
}

// output returns what a program of systemd prints, whatever its exit status; nothing on a machine without systemd.
func output(ctx context.Context, program string, args ...string) string {
	ctx, cancel := context.WithTimeout(ctx, 5*patience)
	defer cancel()
	out, _ := exec.CommandContext(ctx, program, args...).Output()
	return strings.TrimSpace(string(out))
}
