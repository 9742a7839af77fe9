package kea

import (
	"context"
	"log/slog"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
)

// nameTime is how long the agent's start waits for a Kea that does not answer.
const nameTime = 2 * time.Second

var _ feed.Namer = (*Server)(nil)

// NameServer returns the "this-server-name" of Kea's HA hook: see feed.Namer. The first call reads Kea's configuration; later each resync does.
func (s *Server) NameServer(ctx context.Context) feed.ServerName {
	if s.name.Load() == nil {
		s.name.CompareAndSwap(nil, new(s.readName(ctx)))
	}
	return *s.name.Load()
}

func (s *Server) readName(ctx context.Context) feed.ServerName {
	kea := s.config.Control
	if kea == nil && s.config.Leases == "" { // pushes alone make no resync, at which the cluster would drop the host's name
		return feed.ServerName{}
	}
	ctx, cancel := context.WithTimeout(ctx, nameTime)
	defer cancel()
	if s.readFamily(); kea != nil && kea.Identify(ctx) != nil {
		kea = nil
	}
	for _, from := range []control.LinkReader{{Control: kea}, {File: s.config.KeaConfig}} {
		from.Family, from.Logger = s.family, slog.New(slog.DiscardHandler)
		_, _, _ = from.Read(ctx) // the readers report the error
		if setup := from.Setup(); setup.Known {
			return setup.Name
		}
	}
	return feed.ServerName{}
}
