package ingest

import (
	"context"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// This file serves only format levels below 12, which a cluster has during an upgrade from an old release.

// fitToLevel returns the record without what an older format level cannot store, or would misread.
func fitToLevel(r proof.Record, allows fsm.Switches) proof.Record {
	if r.Partner == proof.Apart && !allows.KeepsNewer { // the time at which contact was lost would count as a proof
		r.Contact = 0
	}
	if allows.ClaimsPerServer {
		return r
	}
	r.Database, r.Contact = 0, 0
	if r.Partner == proof.Updated || r.Partner == proof.Down {
		r.Partner = proof.Shared
	}
	return r
}

// vouchEvery is how often the leader vouches for IPv4 sources at level 9, which has no proofs (fsm/store/internal/source/vouch.go).
const vouchEvery = store.VouchFor / 5

// vouch proposes which IPv4 sources are up to date, again and again and whenever that changes, until ctx ends. Only a leader has sessions.
// Without IPv4 sources it proposes nothing.
func (s *Service) vouch(ctx context.Context) {
	ticker := time.NewTicker(vouchEvery)
	defer ticker.Stop()
	var last []uint16
	for {
		again := false
		select {
		case <-ticker.C:
			again = true
		case <-s.doubt:
		case <-ctx.Done():
			return
		}
		sources := s.upToDate()
		if s.allows().Proofs || slices.Equal(sources, last) && (len(sources) == 0 || !again) {
			continue
		}
		last = sources
		if _, err := s.node.Propose(ctx, fsm.AppendVouch(nil, sources)); err != nil { // the previous vouch then expires
			s.log.Debug("cannot vouch for the IPv4 sources", "error", err)
		}
	}
}

// upToDate returns the numbers of the IPv4 sources that have a session which is up to date, in order.
func (s *Service) upToDate() (numbers []uint16) {
	names := s.local.upToDate(time.Now())
	if allows := s.allows(); len(names) == 0 || !allows.IPv4 || allows.Proofs {
		return nil
	}
	v := s.view()
	defer v.Release()
	for _, x := range v.Sources() {
		if names[x.Name] {
			numbers = append(numbers, x.Number)
		}
	}
	return numbers
}

func (s *localSessions) upToDate(now time.Time) map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := map[string]bool{}
	for name, sessions := range s.all {
		for l := range sessions {
			if l.ipv4.Load() && !ingestv1.OfCommand(l.session.Epoch) && l.upToDate(now) {
				names[name] = true
			}
		}
	}
	return names
}
