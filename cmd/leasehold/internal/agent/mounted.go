package agent

import (
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/feed"
)

// mountLook is how often the mounts are read again.
const mountLook = 10 * time.Second

// mountWatch is a source that is in trouble while its lease file is mounted without its folder. It goes on sending what that file has.
type mountWatch struct {
	feed.Reporter
	leases   string
	troubles *feed.Troubles

	mu     sync.Mutex
	looked time.Time
}

// replacedFile is the lease file of a source whose server replaces that file regularly, and its key; empty for other sources. dnsmasq
// always writes into the same file.
func replacedFile(c config.Source) (path, key string) {
	switch {
	case c.Kea != nil:
		return c.Kea.Leases, "kea.leases"
	case c.ISC != nil:
		return c.ISC.Leases, "isc_dhcp.leases"
	}
	return "", ""
}

// watchMount makes a mountWatch of a source that has a replacedFile, and returns any other source as it is.
func watchMount(s feed.Source, c config.Source, log *slog.Logger) feed.Source {
	r, ok := s.(feed.Reporter)
	if leases, _ := replacedFile(c); ok && leases != "" {
		return &mountWatch{Reporter: r, leases: leases, troubles: feed.NewTroubles(log)}
	}
	return s
}

// Condition is that of the source, with the mount as its first trouble.
func (m *mountWatch) Condition() feed.Condition {
	m.mu.Lock()
	if time.Since(m.looked) >= mountLook {
		m.looked = time.Now()
		m.troubles.Set("the mount of the lease file", feed.CheckMount(m.leases))
	}
	m.mu.Unlock()
	c := m.Reporter.Condition()
	if trouble := m.troubles.String(); trouble != "" {
		c.Trouble = strings.TrimSuffix(trouble+"; "+c.Trouble, "; ")
		c.Away = c.Away || isIPv4(m.Reporter) // the server may already write another file
	}
	return c
}

// isIPv4 reports whether a source knows that it is of IPv4.
func isIPv4(s feed.Source) bool {
	x, ok := s.(interface{ IPv4() bool })
	return ok && x.IPv4()
}
