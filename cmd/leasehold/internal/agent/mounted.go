package agent

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/iscdhcp"
	"github.com/leasehold/leasehold/feed/kea"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// mountCheckInterval is the time between two checks of the mounts.
const mountCheckInterval = 10 * time.Second

// mountWatch wraps a source, and reports trouble while the lease file is mounted alone, without its folder. Such a mount still shows the old
// file after the DHCP server has replaced it. The source continues to send the leases of the mounted file.
type mountWatch struct {
	feed.Reporter
	leases   string
	troubles *feed.Troubles

	mu        sync.Mutex
	checkedAt time.Time
}

// replacedFile returns the path and the configuration key of the source's lease file, if the DHCP server regularly replaces that file. Kea and
// ISC dhcpd do so; dnsmasq always writes into the same file. For all other sources, both results are empty.
func replacedFile(c config.Source) (path, key string) {
	switch {
	case c.Kea != nil:
		return c.Kea.Leases, "kea.leases"
	case c.ISC != nil:
		return c.ISC.Leases, "isc_dhcp.leases"
	}
	return "", ""
}

// watchMount wraps a source in a mountWatch if its server replaces the lease file. It returns other sources unchanged.
func watchMount(s feed.Source, c config.Source, log *slog.Logger) feed.Source {
	r, ok := s.(feed.Reporter)
	if leases, _ := replacedFile(c); ok && leases != "" {
		return &mountWatch{Reporter: r, leases: leases, troubles: feed.NewTroubles(log)}
	}
	return s
}

// trouble returns what is wrong with the mount, or "" if nothing is.
func (m *mountWatch) trouble() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.checkedAt) >= mountCheckInterval {
		m.checkedAt = time.Now()
		m.troubles.Set("the mount of the lease file", feed.CheckMount(m.leases))
	}
	return m.troubles.String()
}

// Look returns the source's proof: see feed.Looker. A file that is mounted alone proves nothing, because the server may write another one.
func (m *mountWatch) Look(ctx context.Context, request *ingestv1.Look) feed.Proof {
	if m.trouble() != "" {
		return feed.Proof{}
	}
	return feed.Look(ctx, m.Reporter, request)
}

// Condition returns the source's condition, with a wrong mount added as its first trouble.
func (m *mountWatch) Condition() feed.Condition {
	c := m.Reporter.Condition()
	if trouble := m.trouble(); trouble != "" {
		c.Trouble = strings.TrimSuffix(trouble+"; "+c.Trouble, "; ")
		c.Away = c.Away || isIPv4(m.Reporter) // the server may already write another file
	}
	return c
}

// familyReporter is a source that detects by itself whether its leases are IPv4. Any wrapper between a mountWatch and such a source must forward
// the method IPv4.
type familyReporter interface{ IPv4() bool }

var (
	_ familyReporter = (*kea.Server)(nil)
	_ familyReporter = (*iscdhcp.Source)(nil)
	_ familyReporter = (*keaProcess)(nil)
)

// isIPv4 reports whether a source is known to have IPv4 leases.
func isIPv4(s feed.Source) bool {
	x, ok := s.(familyReporter)
	return ok && x.IPv4()
}

// NameServer returns the name that the wrapped source has for its server: see feed.Namer.
func (m *mountWatch) NameServer(ctx context.Context) feed.ServerName {
	return feed.NameServer(ctx, m.Reporter)
}
