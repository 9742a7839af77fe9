package doctor

import (
	"context"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
)

// checkNetworkd checks that systemd-networkd does not remove routes from the interfaces that match the patterns.
func (e *examination) checkNetworkd(ctx context.Context, patterns []string) {
	if commandOutput(ctx, "systemctl", "is-active", "systemd-networkd") != "active" ||
		!managesForeignRoutes(commandOutput(ctx, "systemd-analyze", "cat-config", "systemd/networkd.conf")) {
		return
	}
	interfaces, _ := net.Interfaces() // router.Examine has already reported this error
	for _, i := range interfaces {
		state, _ := os.ReadFile("/run/systemd/netif/links/" + strconv.Itoa(i.Index))
		if strings.Contains(string(state), "\nNETWORK_FILE=") && table.Matches(patterns, i.Name) {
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
