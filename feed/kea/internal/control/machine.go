package control

import (
	"net/url"
	"os"

	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
)

// nameMachine identifies the machine on which Kea runs. With a nil Control that is this one.
func (c *Control) nameMachine() string {
	if c != nil {
		if u, err := url.Parse(c.Config.URL); err == nil && !keaconfig.IsLocal(u.Hostname()) {
			return u.Hostname()
		}
	}
	// Clones of a machine may have one host name, and containers have one boot id. Either is better than nothing.
	host, _ := os.Hostname()
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return host + " " + string(boot)
}
