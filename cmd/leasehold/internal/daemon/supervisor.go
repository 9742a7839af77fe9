package daemon

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// SystemdNotifier reports the state of the process to systemd (Type=notify). Without systemd it does nothing.
type SystemdNotifier struct {
	Log *slog.Logger
}

// notify sends the state of the process to systemd (sd_notify(3)).
func (s SystemdNotifier) notify(states ...string) {
	if _, err := daemon.SdNotify(false, strings.Join(states, "\n")); err != nil {
		s.Log.Warn("cannot notify systemd", "error", err)
	}
}

// Started reports that the process has started to serve. It does not mean that the node is ready. Readiness must not delay a boot, because
// the first node of a cluster waits for the others.
func (s SystemdNotifier) Started() { s.notify(daemon.SdNotifyReady) }

// Status sets the readiness that `systemctl status` shows.
func (s SystemdNotifier) Status(reasons []string) {
	text := "ready"
	if len(reasons) > 0 {
		text = "not ready: " + strings.ReplaceAll(strings.Join(reasons, "; "), "\n", "; ") // for systemd the next line would be another state
	}
	s.notify("STATUS=" + text)
}

// Stopping reports that a planned stop has begun, and how long it may take. That time may be longer than TimeoutStopSec.
func (s SystemdNotifier) Stopping(timeout time.Duration) {
	s.notify(daemon.SdNotifyStopping, fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", timeout.Microseconds()))
}

// Watchdog returns how often to call Alive (half of WatchdogSec=), or 0 if systemd has no watchdog for the process.
func (s SystemdNotifier) Watchdog() time.Duration {
	every, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		s.Log.Warn("cannot read systemd's watchdog interval; not notifying the watchdog", "error", err)
	}
	return every / 2
}

// Alive reports to systemd that the process is not stuck.
func (s SystemdNotifier) Alive() { s.notify(daemon.SdNotifyWatchdog) }
