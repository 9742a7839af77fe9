package database

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/kea/internal/sqllog"
)

// Past is what one session leaves to the next in the same process. The zero value is ready. Only doubts is safe for concurrent use.
type Past struct {
	doubts doubts

	family   scan.Family
	server   sqllog.Server   // of the last session
	position sqllog.Position // up to which its log was read
	stopped  bool            // that was the whole log: see sqllog.ErrStopped
	seen     input.Observations

	left []string // the History of each server that a failover has replaced

	restores   uint64 // how often the database went back
	unreadable uint64 // listed.unreadable of the last resync
	held       heldEnds
}

// useFamily forgets the leases of the other family.
func (p *Past) useFamily(family scan.Family) {
	if p.family != family {
		p.family, p.held = family, heldEnds{}
	}
}

// checkReturn returns an error for a PostgreSQL that a failover has replaced. If it had followed the new server since, it would have another history.
func (p *Past) checkReturn(s sqllog.Server, kind string) error {
	if kind == sqllog.PostgreSQL && slices.Contains(p.left, s.History) {
		return fmt.Errorf("%s is the primary from before a failover, and lacks the newer leases: make it a standby. If Kea does use it again, restart the agent",
			s.Address)
	}
	return nil
}

// meetServer compares the server of a new session with that of the last, and notes a failover. from is the position of the first snapshot.
//
// The old server may have given leases in its last moments that neither the agent nor the new server has got. Only a server that has stopped
// in good order proves the opposite. The leases that only the agent has got stay in the cluster in any case, because the memory changes.
func (p *Past) meetServer(s sqllog.Server, from sqllog.Position, log *slog.Logger) {
	var event string
	allWereRead := false
	switch old := p.server; {
	case old.History == "":
	case old.History != s.History:
		event = fmt.Sprintf("had a failover (from %s to %s)", old.Address, s.Address)
		if old.Address == s.Address {
			event = fmt.Sprintf("had a failover (%s is another server now)", s.Address)
		}
		allWereRead, p.left = p.stopped, append(p.left, old.History)
	case !s.Cluster && s.Process != old.Process && from < p.position:
		event = "went back to an older state, as after a restore"
		p.restores++
	}
	if event != "" {
		log.Warn("Kea's database "+event+"; the cluster keeps the leases that it now lacks", "all_leases_were_read", allWereRead)
		p.doubts.noteFailover(event, !allWereRead, time.Now())
		if !allWereRead {
			p.seen.Add(loss.Lost, "Kea's database "+event)
		}
	}
	isNew := s.History != p.server.History
	mayBeStale := isNew && !p.stopped && (s.WasReplica || slices.Contains(p.left, s.History)) // unless the old server has handed over
	p.doubts.noteServer(isNew, s.Replica && (isNew || !p.server.Replica) || mayBeStale)
	p.server, p.position, p.stopped = s, from, false
}

// describe completes the Begin of a resync from the server s, whose database has this name.
//
// The memory has no random part. So a lease that is deleted while no agent runs ends at the next start. It changes with
// the unreadable rows, because their leases are missing in the resync, and must not end for that.
func (p *Past) describe(b *input.Begin, s sqllog.Server, name string) {
	b.Memory = hash(s.History, s.Process, s.Data, name, p.family, p.restores, p.unreadable)
	b.Database, b.Since = hash(identify(s), name), time.Now()
}

// hash returns a number that is never 0.
func hash(parts ...any) uint64 { return max(1, xxhash.Sum64(fmt.Appendf(nil, "%#v", parts))) }
