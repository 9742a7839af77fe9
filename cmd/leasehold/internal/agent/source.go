package agent

import (
	"errors"
	"log/slog"
	"time"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/feed/dnsmasq"
	"github.com/leasehold/leasehold/feed/iscdhcp"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/host"
)

// openSource builds the source that c configures, and opens its listener if it has one.
func openSource(c config.Source, cluster []string, as *mtls.Credentials, h *host.Host, log *slog.Logger) (FeederSource, error) {
	switch {
	case c.Kea != nil:
		return openKea(c.Name, c.Kea, h, log)
	case c.ISC != nil:
		return openISC(c.Name, c.ISC, h, log)
	case c.Dnsmasq != nil:
		return openDnsmasq(c.Name, c.Dnsmasq, h, log)
	case c.Upstream != nil:
		return OpenUpstream(c.Name, c.Upstream, cluster, as, log)
	}
	return FeederSource{}, errors.New("no kind of source") // the configuration was checked
}

// resyncInterval returns d, or the default interval between resyncs if d is 0.
func resyncInterval(d time.Duration) time.Duration {
	if d == 0 {
		return config.DefaultResync
	}
	return d
}

// openDnsmasq creates the source for a dnsmasq server.
func openDnsmasq(name string, c *config.Dnsmasq, h *host.Host, log *slog.Logger) (FeederSource, error) {
	var links []binding.Link
	for i := range c.Links {
		l, err := c.Links[i].Definition()
		if err != nil {
			return FeederSource{}, err
		}
		links = append(links, *l)
	}
	s, err := dnsmasq.New(dnsmasq.Config{Leases: c.Leases, Socket: c.Socket, State: c.State, Links: links, IPv4: c.IPv4, Config: c.Config,
		Resync: resyncInterval(c.Resync), Logger: log, Host: h})
	return FeederSource{Name: name, source: s}, err
}

// openISC creates the source for an ISC dhcpd server.
func openISC(name string, c *config.ISC, h *host.Host, log *slog.Logger) (FeederSource, error) {
	s, err := iscdhcp.New(iscdhcp.Config{Leases: c.Leases, Config: c.Config, Resync: resyncInterval(c.Resync), Logger: log, Host: h})
	return FeederSource{Name: name, source: s}, err
}
