package agent

import (
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/internal/host"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// openKea creates the source for a Kea server. If push is configured, it also opens the listener to which Kea sends lease changes.
func openKea(name string, c *config.Kea, h *host.Host, log *slog.Logger) (_ FeederSource, err error) {
	k := kea.ServerConfig{Leases: c.Leases, Database: c.Database.Convert(), KeaConfig: c.Config, IPv4: c.IPv4, Resync: c.Resync, Page: c.Page, Logger: log, Host: h}
	if c.Control.URL != "" {
		if k.Control, err = newControl(&c.Control, h, log); err != nil {
			return FeederSource{}, err
		}
	}
	if c.Push.Listen != "" {
		if err := listenForKea(&k, &c.Push, log); err != nil {
			return FeederSource{}, err
		}
	}
	server, err := kea.NewServer(k)
	if err != nil {
		if k.Push != nil {
			err = errors.Join(err, k.Push.Close())
		}
		return FeederSource{}, err
	}
	s := FeederSource{Name: name, source: server, close: func() error {
		if k.Control != nil {
			k.Control.Close()
		}
		return nil
	}}
	if k.Push != nil {
		s.serve = server.Serve
	}
	return s, nil
}

// newControl returns a client of Kea's command API.
func newControl(c *config.Control, h *host.Host, log *slog.Logger) (*kea.Control, error) {
	return kea.NewControl(kea.ControlConfig{URL: c.URL, User: c.User, PasswordFile: c.PasswordFile,
		CA: c.TLS.CA, Certificate: c.TLS.Certificate, Key: c.TLS.Key, ServerName: c.TLS.ServerName, Logger: log, Host: h})
}

// listenForKea opens the listener at which the agent receives lease changes, as a backup peer of Kea's HA hook. It stores the listener and its
// credentials in k.
func listenForKea(k *kea.ServerConfig, p *config.Push, log *slog.Logger) (err error) {
	k.PushUser, k.PushEarly = p.User, p.Early
	if p.PasswordFile != "" {
		if k.PushPassword, err = keyfile.ReadPassword(p.PasswordFile); err != nil {
			return err
		}
	}
	if t := p.TLS; t.Certificate != "" {
		if k.PushTLS, err = (kea.PushFiles{Certificate: t.Certificate, Key: t.Key, ClientCA: t.ClientCA}).TLS(log); err != nil {
			return err
		}
	}
	if k.Push, err = net.Listen("tcp", p.Listen); err != nil {
		return fmt.Errorf("listen for Kea: %w", err)
	}
	return nil
}
