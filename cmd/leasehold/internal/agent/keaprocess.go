package agent

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/internal/host"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// keaCheckInterval is the interval at which the agent checks whether Kea runs. A restart of Kea takes less time.
const keaCheckInterval = 10 * time.Second

// The messages about Kea's process; %s is the name of the program.
const (
	keaStoppedFormat   = "no %s runs on this machine any more; if this source's Kea ran here, it has stopped"
	keaRunsAgainFormat = "a %s runs on this machine again"
)

// keaProcess wraps a source that only follows Kea's lease file, and reports when Kea stops. The file alone cannot show whether Kea is stopped or
// idle. A stop is reported only if a Kea process was seen before, because the source's Kea may run on another machine. Any process with Kea's
// name counts.
type keaProcess struct {
	feed.Reporter
	runs func() bool
	log  *slog.Logger

	mu             sync.Mutex
	checkedAt      time.Time
	ranAtLastCheck bool // Kea ran at the last check
	running        bool // whether Kea runs; it changes only when two checks in a row agree, so a restart or `kea-dhcp6 -t` is ignored
	seen           bool // the field running has been true at least once
}

// watchKea wraps a source in a keaProcess if the source reads only Kea's lease file. It returns other sources unchanged.
// The processes of this machine say nothing about another host h, so its sources stay unchanged, too.
func watchKea(s feed.Source, c config.Source, h *host.Host, log *slog.Logger) feed.Source {
	r, ok := s.(feed.Reporter)
	if !ok || h != nil || c.Kea == nil || c.Kea.Leases == "" || c.Kea.Control.URL != "" || c.Kea.Push.Listen != "" {
		return s
	}
	k := &keaProcess{Reporter: r, log: log}
	k.runs = func() bool { return keaRuns(k.program()) }
	return k
}

// IPv4 reports whether the process is kea-dhcp4.
func (k *keaProcess) IPv4() bool { return isIPv4(k.Reporter) }

// program returns the name of the Kea server for the source's address family.
func (k *keaProcess) program() string {
	if k.IPv4() {
		return "kea-dhcp4"
	}
	return "kea-dhcp6"
}

// Condition returns the source's condition, with a notice added while Kea does not run.
func (k *keaProcess) Condition() feed.Condition {
	c := k.Reporter.Condition()
	if k.stopped(time.Now()) {
		if !c.NoRelayData { // else the source has set OtherNotice
			c.OtherNotice = c.Notice
		}
		c.Notice, c.Stopped = strings.TrimPrefix(c.Notice+"; "+fmt.Sprintf(keaStoppedFormat, k.program()), "; "), true
		c.Away = c.Away || k.IPv4() // its HA partner may give leases that this file does not get
	}
	return c
}

var _ feed.Looker = (*keaProcess)(nil)

// Look returns the source's proof. The proof is empty if a DHCPv4 server without a known partner has stopped, because another Kea may have taken over.
func (k *keaProcess) Look(ctx context.Context, request *ingestv1.Look) feed.Proof {
	p := feed.Look(ctx, k.Reporter, request)
	if p.Partner == ingestv1.Partner_PARTNER_NONE && k.IPv4() && k.stopped(time.Now()) {
		return feed.Proof{}
	}
	return p
}

func (k *keaProcess) stopped(now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if now.Sub(k.checkedAt) >= keaCheckInterval {
		k.checkedAt = now
		k.checkProcess()
	}
	return k.seen && !k.running
}

func (k *keaProcess) checkProcess() {
	before := k.ranAtLastCheck
	k.ranAtLastCheck = k.runs()
	if k.ranAtLastCheck != before || k.ranAtLastCheck == k.running {
		return
	}
	k.running = k.ranAtLastCheck
	switch {
	case !k.running:
		k.log.Warn(fmt.Sprintf(keaStoppedFormat, k.program()))
	case k.seen:
		k.log.Info(fmt.Sprintf(keaRunsAgainFormat, k.program()))
	}
	k.seen = true
}

// keaRuns reports whether the named program runs on this machine. It finds only processes that the agent may see.
func keaRuns(program string) bool {
	names, _ := filepath.Glob("/proc/[0-9]*/comm") // only a wrong pattern gives an error
	return slices.ContainsFunc(names, func(name string) bool {
		b, err := os.ReadFile(name) // a process may end meanwhile
		return err == nil && string(b) == program+"\n"
	})
}

// NameServer returns the name that the wrapped source has for its server: see feed.Namer.
func (k *keaProcess) NameServer(ctx context.Context) feed.ServerName {
	return feed.NameServer(ctx, k.Reporter)
}
