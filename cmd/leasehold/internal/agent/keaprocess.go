package agent

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/feed"
)

// keaLook is how often it is looked whether Kea runs. A restart takes less time.
const keaLook = 10 * time.Second

const keaStopped = "no kea-dhcp6 runs on this machine any more; if this source's Kea ran here, it has stopped"

// keaProcess is a source that only follows Kea's lease file, and that says when Kea stops. In its file, Kea looks then as if no client wanted
// anything. Only a Kea that was seen is missed, and each process kea-dhcp6 counts as one: the source's own may run on another machine.
//
// Our systemd unit for agents hides Kea, which has more rights than the agent, so nothing is said there (ProtectProc=invisible). To show it would
// show the arguments of all processes. Beside it, `control` in the agent's configuration tells whether Kea runs.
type keaProcess struct {
	feed.Reporter
	runs func() bool
	log  *slog.Logger

	mu     sync.Mutex
	looked time.Time
	last   bool // whether it was there at the last look
	here   bool // the same of the last two looks that agreed: a restart, or `kea-dhcp6 -t`, is over by the second
	seen   bool // it was here once
}

// watchKea makes a keaProcess of a source that has no other way to Kea than its lease file, and returns any other source as it is.
func watchKea(s feed.Source, c config.Source, log *slog.Logger) feed.Source {
	r, ok := s.(feed.Reporter)
	if !ok || c.Kea == nil || c.Kea.Control.URL != "" || c.Kea.Push.Listen != "" {
		return s
	}
	k := &keaProcess{Reporter: r, log: log}
	k.runs = func() bool { return keaRuns(k.spell("kea-dhcp6")) }
	return k
}

// IPv4 reports whether the process is kea-dhcp4.
func (k *keaProcess) IPv4() bool { return isIPv4(k.Reporter) }

// spell puts the name of the source's program into a text about kea-dhcp6.
func (k *keaProcess) spell(text string) string {
	if k.IPv4() {
		return strings.ReplaceAll(text, "kea-dhcp6", "kea-dhcp4")
	}
	return text
}

// Condition is that of the source, with a notice while Kea does not run.
func (k *keaProcess) Condition() feed.Condition {
	c := k.Reporter.Condition()
	if k.stopped(time.Now()) {
		c.Notice, c.Stopped = strings.TrimPrefix(c.Notice+"; "+k.spell(keaStopped), "; "), true
		c.Away = c.Away || k.IPv4() // its HA partner may give leases that this file does not get
	}
	return c
}

func (k *keaProcess) stopped(now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if now.Sub(k.looked) >= keaLook {
		k.looked = now
		k.look()
	}
	return k.seen && !k.here
}

func (k *keaProcess) look() {
	before := k.last
	k.last = k.runs()
	if k.last != before || k.last == k.here {
		return
	}
	k.here = k.last
	switch {
	case !k.here:
		k.log.Warn(k.spell(keaStopped))
	case k.seen:
		k.log.Info(k.spell("a kea-dhcp6 runs on this machine again"))
	}
	k.seen = true
}

// keaRuns reports whether this machine has a process of this program that the agent may see.
func keaRuns(program string) bool {
	names, _ := filepath.Glob("/proc/[0-9]*/comm") // only a wrong pattern gives an error
	return slices.ContainsFunc(names, func(name string) bool {
		b, err := os.ReadFile(name) // a process may end meanwhile
		return err == nil && string(b) == program+"\n"
	})
}
