package source

import (
	"cmp"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Reporter is the session whose changes are being applied.
type Reporter struct {
	*Source
	Resync       *resync // the session's newest resync; nil if it has made none
	Generation   uint8   // the generation that is stored in the leases that the session reports
	Session      uint32  // the session's epoch, shortened to 32 bits; it is stored in the leases that the session ends
	awaitsResync bool    // whether the session has made no resync yet, although the agents of this source make resyncs
	clock        binding.Time
}

// ReporterOf returns the session of a source with this epoch.
func (s *Set) ReporterOf(src *Source, epoch uint64) Reporter {
	by := Reporter{Source: src, Generation: src.DefaultGeneration, Session: sessionOf(epoch), clock: s.Clock}
	by.Resync = src.newestResync(epoch)
	if by.Resync != nil {
		by.Generation = by.Resync.gen
	} else {
		by.awaitsResync = src.listedByAgents()
	}
	return by
}

// sessionOf shortens the epoch of a session to 32 bits, so that an ended entry has room for it (see record.Entry.Ender).
func sessionOf(epoch uint64) uint32 { return uint32(epoch ^ epoch>>32) }

// listedByAgents reports whether agents have made resyncs of the source. Complete lists (All) of an operator or a script do not count.
func (src *Source) listedByAgents() bool {
	if len(src.resyncs) == 0 {
		return src.LastResync > 0 // it was made below format level 6
	}
	return slices.ContainsFunc(src.resyncs, func(x resync) bool { return !x.All })
}

// IsOfOtherServer reports whether the entry old came from another server of the reporter's source. The same server with another Memory counts
// as another one, because it may have lost data.
//
// As long as a server's memory is the same, its reports count in the order in which they come. Between two servers, the client's newest
// transaction counts. A session that has made no resync yet may belong to any server, and may repeat old leases: an agent reads Kea's
// lease file before it asks Kea.
//
// A complete list (All) overrides everything that was reported before it began. Reports that other sessions have sent since then may be
// newer.
func (by *Reporter) IsOfOtherServer(old *record.Entry) bool {
	st := by.Resync
	switch {
	case st == nil && !by.awaitsResync: // the source has no agents, so it is one server
		return false
	case by.Overrides(old):
		return false
	case old.Ended() && !old.Inferred:
		return old.Ender() != by.Session
	case old.Inferred:
		// Compare the enders: the number of the lease's generation may have been reused since.
		return old.Ender() != anyServer && (st == nil || old.Ender() != st.server())
	case st != nil && old.Generation == by.Generation:
		return false
	}
	switch of := by.resyncOf(old.Generation); {
	case of == nil:
		return true // the reporter of the lease is unknown
	case of.All:
		return false
	case st == nil || of.lost:
		return true
	default:
		return of.Memory != st.Memory || st.Memory == 0 && of.Epoch != st.Epoch
	}
}

// Overrides reports whether the reporter sends a complete list (All) that began after the entry old was reported.
func (by *Reporter) Overrides(old *record.Entry) bool {
	return by.Resync != nil && by.Resync.All && by.Resync.beganAfter(old)
}

// OverridesFact reports whether the reporter's resync began after the fact x was reported. Call it only if that resync lists all leases of the source
// (ResyncBegin.All).
func (by *Reporter) OverridesFact(x *copies.Fact) bool {
	if x.IsListed {
		return by.Resync.beganAfter(&record.Entry{Generation: x.Generation})
	}
	return x.Seen <= by.Resync.began
}

// WatchesRepeats reports whether the caller must call NoteRepeated for repeated leases. If the result is false, NoteRepeated would do nothing.
func (by *Reporter) WatchesRepeats() bool {
	return by.Trust.LostUntil != 0 || (by.Resync != nil && by.Resync.repeated != nil)
}

// HasSeveralAgents reports whether the source has more than one agent.
func (src *Source) HasSeveralAgents() bool { return len(src.Proof.agents) > 1 }

// IsOfPair reports whether the reporter is one of several agents of its source.
func (by *Reporter) IsOfPair() bool {
	return len(by.Proof.agents) > 1 && (by.Resync == nil || !by.Resync.All)
}

// NoteRepeated records that the running resync has repeated a binding of an earlier generation.
func (by *Reporter) NoteRepeated(old *record.Entry, e *record.Entry) {
	by.NoteFound(old, e)
	if by.Resync == nil || by.Resync.repeated == nil || old.Generation == by.Generation {
		return
	}
	if len(by.Proof.agents) > 1 {
		if of := by.resyncOf(old.Generation); of != nil {
			by.Proof.mayReplace(by.Resync.Agent, of.Agent)
		}
	}
	p := &by.Resync.repeated[old.Generation]
	switch d := int32(e.Stamp - old.Stamp); {
	case d < 0 && by.sawCorrectedRenewal(old, e):
	case d > farAhead && by.isFromBeforeCorrection(e) && !isDatedAhead(old):
		p.wentBack, by.Proof.wentBack = true, by.Proof.wentBack || by.hasReported(old)
	case d < 0:
		p.wentBack = true
		if old.IsInherited() { // only the partner had the newer version, so this server's data did not go back
			return
		}
		if of := by.resyncOf(old.Generation); len(by.Proof.agents) > 0 && of != nil && !of.isOfOtherAgent(by.Resync.Agent) {
			by.Proof.wentBack = true
		}
	case d == 0:
		by.Trust.recalled = by.Trust.recalled || record.ChangeTime(old.Change) < by.Trust.Vouched
		// A lease that this session reported after its previous resync proves nothing: the server may have granted it after losing the
		// others. This does not apply to an earlier session, which would have made a resync at any restart of the server.
		if of := by.resyncOf(old.Generation); of != nil && of.Epoch == by.Resync.Epoch {
			if of.mayHaveBegunBefore(old) || (old.IPv4() && by.isNewSinceRestart(by.Resync, of, old)) {
				return
			}
		}
		if old.Valid != binding.Infinity {
			// Store the expiry under the new generation. The old generation becomes empty, and a partner's resync may then reset its data.
			first := &by.Resync.repeated[by.Generation].firstExpiry
			*first = earlierStamp(*first, old.Stamp+old.Valid)
		}
		stamp := old.Stamp
		if by.isFromBeforeCorrection(e) { // the old stamp would look newer than all missing leases, and so hide their loss
			stamp = uint32(by.clock/1000) - allLifetimes
		}
		if !p.any || int32(stamp-p.stamp) > 0 {
			p.any, p.stamp = true, stamp
		}
	}
}

// hasReported reports whether the reporter's agent has sent the stored version of a lease, in any session.
func (by *Reporter) hasReported(e *record.Entry) bool {
	for x := range e.Claims {
		if x.Source != by.Number || x.Expiry() < e.Expiry()-record.AgeSlack || e.IsInherited() { // dhcpd's copies differ by a second
			continue
		}
		if of := by.resyncOf(x.Generation); of != nil && of.Agent == by.Resync.Agent {
			return true
		}
	}
	return false
}

// HasListed reports whether the current session's resync listed the leases of the generation gen. A resync has several generations if other
// resyncs began meanwhile.
func (by *Reporter) HasListed(gen uint8) bool {
	of, st := by.resyncOf(gen), by.Resync
	if of == nil || st == nil {
		return false
	}
	return of.Epoch == st.Epoch && of.began == st.began && of.Memory == st.Memory
}

// IsStillListing reports whether the current session has yet to send all leases of its server: it is in a resync, or before its first one.
func (by *Reporter) IsStillListing() bool {
	if by.Resync == nil {
		return by.awaitsResync
	}
	return by.Resync.Open
}

// MayLackLeases reports whether the source has leases that its server is known to lack, or that this session has yet to list.
func (by *Reporter) MayLackLeases() bool {
	undecided := by.IsStillListing()
	return slices.ContainsFunc(by.resyncs, func(x resync) bool {
		return (x.lost || undecided) && x.gen != by.Generation && by.LeasesByGeneration[x.gen] > 0
	})
}

// IsEndOfOtherAgent reports whether it is known that another agent of the source has reported the end.
func (by *Reporter) IsEndOfOtherAgent(end *record.Entry) bool {
	return by.Resync != nil && slices.ContainsFunc(by.resyncs, func(x resync) bool {
		return sessionOf(x.Epoch) == end.Ender() && x.isOfOtherAgent(by.Resync.Agent)
	})
}

// IsEndOfOwnAgent reports whether it is known that the reporter's agent has reported the end, in any of its sessions.
func (by *Reporter) IsEndOfOwnAgent(end *record.Entry) bool {
	return by.Resync != nil && slices.ContainsFunc(by.resyncs, func(x resync) bool {
		return sessionOf(x.Epoch) == end.Ender() && x.Agent == by.Resync.Agent
	})
}

// HasPartner reports whether the reporter is an agent whose source has another server that counts, and that has its own data.
func (by *Reporter) HasPartner() bool {
	if by.Resync == nil || by.Resync.All {
		return false
	}
	own := by.Proof.agent(by.Resync.Agent)
	return own != nil && slices.ContainsFunc(by.Proof.agents, func(a Agent) bool {
		return a.Runs && a.Agent != own.Agent && !a.InMaintenance() && !own.ReadsDataOf(&a)
	})
}

// HasReloadedPartner reports whether another server has loaded other data, while the store still has a resync of its former data. Call it only
// if HasPartner.
func (by *Reporter) HasReloadedPartner() bool {
	return slices.ContainsFunc(by.resyncs, func(x resync) bool {
		return x.Agent != by.Resync.Agent && x.Memory != by.memoryAt(x.Agent, record.Never)
	})
}

// MayLackReportsBefore reports whether an agent of the source may not yet have delivered all that its server did before t.
func (src *Source) MayLackReportsBefore(t binding.Time) bool {
	return slices.ContainsFunc(src.Proof.agents, func(a Agent) bool { return a.Complete < t })
}

// HasHadMaintenanceSince reports whether the maintenance of one of the source's servers has ended after the time t.
func (src *Source) HasHadMaintenanceSince(t binding.Time) bool {
	return slices.ContainsFunc(src.Proof.agents, func(a Agent) bool { return a.Returned > t })
}

// AwaitsPartnerOf is MayLackReportsBefore for the agents other than own, whose servers are not in maintenance.
func (src *Source) AwaitsPartnerOf(own *Agent, t binding.Time) bool {
	return slices.ContainsFunc(src.Proof.agents, func(a Agent) bool { return a.Agent != own.Agent && !a.InMaintenance() && a.Complete < t })
}

// Special values of record.Entry.Ender, for a lease that cannot be attributed to one server. The ids of real servers begin at firstServer.
const (
	UnknownServer uint32 = iota
	anyServer            // the lease was in a complete list of the whole source
	firstServer
)

// server returns a 32-bit id for the server of a resync, which ended entries store (see record.Entry.Ender). Resyncs with the same Memory get the
// same id. Without a Memory, each session counts as a separate server.
func (x *resync) server() uint32 {
	n := cmp.Or(x.Memory, x.Epoch)
	return max(uint32(n^n>>32), firstServer)
}

// ServerOf identifies the server that reported the leases of a generation last.
func (src *Source) ServerOf(gen uint8) uint32 {
	switch of := src.resyncOf(gen); {
	case of == nil || of.lost || of.Agent == severalAgents:
		return UnknownServer
	case of.All:
		return anyServer
	default:
		return of.server()
	}
}
