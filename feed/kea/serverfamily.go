package kea

import (
	"context"
	"errors"
	"strings"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// newFamily returns the family of a source, which it shares with its Control.
func newFamily(config ServerConfig) *scan.SourceFamily {
	family := new(scan.SourceFamily)
	if config.Control != nil {
		family = &config.Control.Family
	}
	if config.IPv4 {
		family.Set(scan.IPv4)
	}
	return family
}

// IPv4 reports whether the source is known to follow Kea's DHCPv4 server. It is safe for concurrent use.
func (s *Server) IPv4() bool { return s.family.Get() == scan.IPv4 }

// readFamily learns the source's family from the header of the lease file, if the family is not known. The configuration file decides only if
// there is no other input: it may be the wrong file, and that mistake must cost only the links.
func (s *Server) readFamily() {
	if s.family.Get() != 0 {
		return
	}
	if family := leasefile.FamilyOf(s.config.Leases); family != 0 {
		s.family.Claim(family)
		return
	}
	text, err := keaconfig.OpenConfig(s.config.KeaConfig)
	switch {
	case err != nil:
	case s.config.Control != nil:
		s.config.Control.Prefer.Set(text.Server())
	case s.config.Leases == "":
		s.family.Claim(text.Server())
	}
}

// isForeign reports whether a command comes from Kea's server of the other family. If the source's family is still unknown, the first lease sets
// it.
func (s *Server) isForeign(ctx context.Context, r *request) bool {
	family := r.family()
	if family == 0 {
		return false
	}
	s.readFamily()
	if s.family.Get() == 0 && family == scan.IPv4 && s.config.Control != nil {
		if s.config.Control.Identify(ctx) != nil && s.family.Get() == 0 {
			return false // the command is refused. The reader of the pages reports that Kea does not answer, and lists its leases when it does
		}
	}
	if strings.HasPrefix(r.Command, "lease") {
		s.family.Claim(family)
	}
	return s.family.Get() == family.Other()
}

// reconsider forgets the family and all leases if the run has ended because the cluster stores the other family for this source. The operator may
// then put the right file in place, or start the right server. If pushes alone have set the family, they came from the wrong server.
func (s *Server) reconsider(cause error) {
	if !errors.Is(cause, feed.ErrOtherFamily) || s.config.IPv4 {
		return
	}
	var next scan.Family
	if s.config.Leases == "" && s.config.Control == nil && s.config.KeaConfig == "" {
		next = s.family.Get().Other()
	}
	s.family.Set(next)
	for _, h := range append(s.pending, s.queue.take()...) {
		s.queue.done(h)
	}
	s.unread.begin()
	s.unread.end()
	s.pending, s.inForce, s.arbiter = nil, pages.Ledger{}, newArbiter(s.config.Leases != "", s.config.Control != nil)
}

// beginStatement begins a resync, with the source's family and its longest lease time.
func (p *pump) beginStatement(ctx context.Context, st feed.Statement) error {
	st.Family, st.LongestLease = ingestv1.Family(p.family.Get()), p.progress.setup.LongestLease
	return feed.BeginStatement(ctx, p.sink, st)
}
