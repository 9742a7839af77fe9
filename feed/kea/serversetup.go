package kea

import (
	"context"
	"log/slog"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// setupTime is how long the agent's start waits for a Kea that does not answer.
const setupTime = 2 * time.Second

var _ feed.Namer = (*Server)(nil)

// NameServer returns the "this-server-name" of Kea's HA hook: see feed.Namer. The first call reads Kea's configuration; later each resync does.
func (s *Server) NameServer(ctx context.Context) feed.ServerName {
	if s.config.Control == nil && s.config.Leases == "" { // pushes alone make no resync, at which the cluster would drop the host's name
		return feed.ServerName{}
	}
	if s.setup.Load() == nil {
		s.noteSetup(s.readSetup(ctx))
	}
	return s.setup.Load().Name
}

// FindUnstored returns the feed.Condition.Unstored that a Server would have; empty also if Kea's configuration cannot be read. It uses only the
// fields Leases, KeaConfig, Control and IPv4.
func FindUnstored(ctx context.Context, config ServerConfig) string {
	return (&Server{config: config, family: newFamily(config)}).readSetup(ctx).Unstored
}

// noteSetup stores what Kea's configuration says, and logs a new warning.
func (s *Server) noteSetup(setup record.Setup) {
	if before := s.setup.Swap(&setup); setup.Unstored != "" && (before == nil || before.Unstored != setup.Unstored) {
		s.log.Warn(setup.Unstored)
	}
}

// readSetup asks Kea for its configuration, and reads the file if Kea does not answer.
func (s *Server) readSetup(ctx context.Context) record.Setup {
	kea := s.config.Control
	ctx, cancel := context.WithTimeout(ctx, setupTime)
	defer cancel()
	if s.readFamily(); kea != nil && kea.Identify(ctx) != nil {
		kea = nil
	}
	for _, from := range []control.LinkReader{{Control: kea}, {File: s.config.KeaConfig, Leases: s.config.Leases}} {
		from.Family, from.Logger = s.family, slog.New(slog.DiscardHandler)
		_, _, _ = from.Read(ctx) // the readers report the error
		if setup := from.Setup(); setup.Known {
			return setup
		}
	}
	return record.Setup{}
}
