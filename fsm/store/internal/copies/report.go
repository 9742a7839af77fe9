package copies

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Reporter is the session of an agent or a command that sends a report.
type Reporter struct {
	Server *Server
	Origin
	IsListing bool // true: the session lists what the server has; false: it sends changes as they happen
}

// Signs is what a reported lease says about the data of its server.
type Signs struct {
	Kept   bool // the server still has the client that it had
	Older  bool // the server has an older lease than before
	Undone bool // the server has a lease again after it has reported that lease's end
}

// own returns a server's present copy, and the latest lease that this server has had. The two differ if the server's data went back.
func (all Facts) own(s *Server) (held, latest *Fact) {
	for i := range all {
		x := &all[i]
		if x.Server != s {
			continue
		}
		if x.Held {
			held = x
		}
		isCurrent := x.HasLease() && !x.Passed && !x.Renewed
		if isCurrent && (latest == nil || x.At > latest.At) {
			latest = x
		}
	}
	return held, latest
}

// find returns the fact of the server s with the client and port of r. A server whose data went back has two such facts. Then find prefers the fact
// with the stamp of r, and else the newer fact.
func (all Facts) find(s *Server, r *Fact) (found *Fact) {
	for i := range all {
		x := &all[i]
		if x.Server != s || !x.HasLease() || !x.IsOfClient(r) || !x.isAtPortOf(r) {
			continue
		}
		if x.Stamp == r.Stamp {
			return x
		}
		if found == nil || x.At > found.At {
			found = x
		}
	}
	return found
}

// InferStamp gives r a stamp if it has none. If a stored transaction of the client is close in time, r gets that transaction's stamp. Otherwise the
// stamp is made from the time of r.
func (all Facts) InferStamp(r *Fact) {
	if r.Stamp != 0 {
		return
	}
	r.Stamp = uint32(r.LastTransaction / 1000)
	for i := range all {
		x := &all[i]
		if x.HasLease() && x.End == NoEnd && x.IsOfClient(r) && distance(x.LastTransaction, r.LastTransaction) < record.AgeSlack {
			r.Stamp = x.Stamp
		}
	}
}

// LacksAge reports whether a listed lease lies in the future of its agent's clock. The agent then sends no positive age, and the lease only looks new.
func (by *Reporter) LacksAge(lastTransaction, now Time) bool {
	return by.IsListing && by.Server.Runs && lastTransaction >= now
}

// date returns the time of the reported transaction r.
func (by *Reporter) date(r, latest *Fact, now Time) Time {
	ahead := Time(int32(r.Stamp-uint32(now/1000))) * 1000
	switch {
	case !by.LacksAge(r.LastTransaction, now):
		return r.LastTransaction
	case ahead <= rounding:
		return min(r.LastTransaction, now/1000*1000+ahead)
	case latest != nil && (r.stampAfter(latest) > 0 || !r.IsOfClient(latest)):
		return latest.At + 1
	}
	return 0
}

// isLater reports whether r comes after the latest lease of its server. If not, the server's data went back, or the report is a repetition. The
// argument same is the server's fact with the client and port of r, or nil.
func (by *Reporter) isLater(r, same, held, latest *Fact, ipv4 bool) bool {
	renewsHeld := held != nil && held.IsOfClient(r) && held.isAtPortOf(r)
	switch {
	case latest == nil:
		return true
	case ipv4 && renewsHeld && same.Passed && latest.HasPort && same.IsOfClient(latest):
		return false // a renewal by unicast repeats the port that the server has stored
	case !by.Server.HasPartner && (!by.IsListing || (latest.Memory == by.Memory && !latest.isLacking())):
		return true
	case same != nil && same.Stamp == r.Stamp:
		return same == latest && !by.IsListing
	case !by.IsListing && same != nil && same.Held && r.stampAfter(same) > 0:
		return true // the client has just renewed, whatever the clocks say
	case latest.End == NoEnd && r.IsOfClient(latest) && r.IsCopyOf(latest):
		return true
	}
	return r.stampAfter(latest) >= 0 || r.At > latest.At
}

// NoteLease records that a server has the lease r, which must have a stamp. It becomes the server's present copy.
func (all *Facts) NoteLease(by *Reporter, r *Fact, ipv4 bool, now Time) (signs Signs) {
	held, latest := all.own(by.Server)
	r.Server, r.At = by.Server, by.date(r, latest, now)
	same := all.find(by.Server, r)
	isLater := by.isLater(r, same, held, latest, ipv4)
	isKnown := same != nil && same.Stamp == r.Stamp
	signs = Signs{
		Kept:   held != nil && held.IsOfClient(r),
		Older:  !isLater && r.stampAfter(latest) < 0,
		Undone: !isLater && isKnown && same.End != NoEnd && !same.Held,
	}
	if isLater && held != nil && !held.IsOfClient(r) {
		all.Leave(held, by.Origin, Overwritten, binding.Reassigned, now)
	}
	for i := range *all {
		if x := &(*all)[i]; x.Server == by.Server && x != same {
			if x.Held = false; isLater {
				x.pass(r, now)
			}
		}
	}
	switch {
	case isKnown:
		same.repeat(by, r, isLater, now)
	case same != nil && (isLater || r.stampAfter(same) > 0):
		same.renew(by, r, isLater)
	default:
		if same != nil { // the client may still use the newer version that its server has lost
			same.Held = false
		}
		*all = append(*all, *r)
		same = &(*all)[len(*all)-1]
	}
	same.Held, same.Renewed, same.Unseen, same.Replaced, same.Shadowed, same.Settled = true, false, false, false, false, false
	same.Origin, same.Seen = by.Origin, now
	return signs
}

// pass notes that the server of x has got the later lease r.
func (x *Fact) pass(r *Fact, now Time) {
	switch {
	case x.IsOfClient(r):
		hasMoved := x.HasPort && r.HasPort && !x.isAtPortOf(r)
		x.Renewed, x.Passed = true, x.Passed || hasMoved
		return
	case x.End == Deleted && !x.isInferred():
		x.End = Released
	case x.End == NoEnd && x.Unseen:
		x.end(Overwritten, binding.Reassigned, x.At, now)
	}
	x.Passed = true
}

// repeat updates x from the report r. Both describe the same transaction.
func (x *Fact) repeat(by *Reporter, r *Fact, isLater bool, now Time) {
	hasSameLifetimes := r.Valid == x.Valid && r.Preferred == x.Preferred
	runsLonger := r.LastTransaction > x.LastTransaction+2*record.AgeSlack && !by.LacksAge(r.LastTransaction, now) // the first reading was by a clock that was ahead
	first := x.LastTransaction
	if x.Lease, x.ClientID = r.Lease, r.ClientID; hasSameLifetimes && !runsLonger {
		x.LastTransaction = first
	}
	x.Passed = x.Passed && !isLater
	isHistory := by.IsListing && by.Server.Runs
	mayHaveReturned := x.End == Released && !x.Passed && x.EndAt < x.At+1000 // released in the second of the stamp
	if x.isInferred() || mayHaveReturned || (isLater && !isHistory) {
		x.End = NoEnd
	}
}

// renew updates x from the report r. Both have the same client and port, but r is another transaction.
func (x *Fact) renew(by *Reporter, r *Fact, isLater bool) {
	hasTrueStamp := distance(Time(r.Stamp)*1000, r.LastTransaction) < record.AgeSlack
	if by.Server.HasPartner && (r.At < x.At || !hasTrueStamp) { // only a transaction that is surely newer shortens a lease
		r.At, r.LastTransaction = max(r.At, x.At), max(r.LastTransaction, x.LastTransaction)
		if r.Expiry() < x.Expiry() && x.Valid != binding.Infinity {
			r.Valid = uint32((x.Expiry() - r.LastTransaction + 999) / 1000)
		}
	}
	x.Lease, x.ClientID, x.At = r.Lease, r.ClientID, r.At
	x.Passed, x.End = x.Passed && !isLater, NoEnd
}

// isInferred reports whether no server has reported the end of x.
func (x *Fact) isInferred() bool { return x.Reason == binding.Swept || x.Reason == binding.Expired }

func (x *Fact) end(how End, reason binding.State, at, now Time) {
	if x.End == NoEnd {
		x.EndAt = x.At
	}
	x.Held, x.End, x.Reason, x.EndAt, x.Seen = false, how, reason, max(x.EndAt, at), now
}

// Leave notes that a server no longer holds the copy "held", although no end was reported. The parameter "by" is the resync that shows this.
// Leave also ends the client's facts at that server, unless the server's memory has changed while its agent ran. In that case the copy is lost
// but not ended, because the agent would have seen a release.
func (all Facts) Leave(held *Fact, by Origin, how End, reason binding.State, now Time) {
	held.Held, held.Unseen = false, held.Session != by.Session
	if held.Memory != by.Memory && !held.Unseen {
		return
	}
	for i := range all {
		x := &all[i]
		if x.Server == held.Server && x.IsOfClient(held) && x.End < how && x.At <= held.At {
			x.end(how, reason, x.At, now)
			x.Unseen = held.Unseen
		}
	}
}

// EndReplaced ends a lease that its server lacks, because the client has got another lease. The end counts as an expiry, so a later report undoes
// it.
func (x *Fact) EndReplaced(now Time) {
	if x.End < Deleted {
		x.end(Deleted, binding.Expired, x.At, now)
	}
}

// TakeBack undoes what Leave has assumed about x, if a later resync has shown that the server's data went back.
func (x *Fact) TakeBack() {
	isOfFormerData := x.Memory != x.Server.Memory && x.At < x.Server.WentBack
	if x.Unseen && x.End <= Overwritten && isOfFormerData {
		x.End, x.Unseen, x.Settled = NoEnd, false, false
	}
}

// NoteEnd records that a server has ended a lease for the reason in r, at the time r.EndAt. r names the client. If r has no DUID, the end applies to
// the server's present copy.
func (all *Facts) NoteEnd(by *Reporter, r *Fact, now Time) {
	held, _ := all.own(by.Server)
	r.Server, r.End, r.Seen, r.Origin = by.Server, by.kindOf(r.Reason), now, Origin{Memory: by.Memory, Session: by.Session}
	if len(r.DUID) == 0 {
		if held == nil {
			return
		}
		if r.Reason == binding.Declined && held.mayBeAtPartner() && !held.WasTogether() { // the partner's client may have declined
			held.end(max(held.End, Overwritten), binding.Declined, held.At, now)
			return
		}
		r.DUID, r.IAID, r.ClientID = held.DUID, held.IAID, held.ClientID
	}
	reported := r.EndAt
	isOfHeld := held != nil && held.IsOfClient(r)
	switch {
	case held == nil || isOfHeld || !held.mayBeAtPartner():
	case by.IsListing: // a listed end may be old
		held.Shadowed = held.Shadowed || r.EndAt-record.AgeSlack > held.At
	default:
		held.end(max(held.End, Overwritten), binding.Reassigned, held.At, now)
	}
	if by.IsListing && by.Server.Runs { // Kea does not write when a lease has ended, and its agent then guesses late
		r.EndAt -= record.AgeSlack - record.HalfSecond
	}
	followsCopy := isOfHeld && (held.Memory == by.Memory || !by.IsListing)
	isKnown := false
	for i := range *all {
		x := &(*all)[i]
		if x.Server != by.Server || !x.IsOfClient(r) {
			continue
		}
		isKnown = true
		isNamed := r.Stamp != 0 && x.Stamp == r.Stamp
		if !followsCopy && !isNamed && x.At > reported+rounding {
			continue
		}
		if missed := Time(r.stampAfter(x)) * 1000; r.Stamp != 0 && missed > 0 && !x.Renewed { // a renewal that its agent has not seen
			x.Stamp, x.At = r.Stamp, min(x.At+missed, max(x.At, reported))
		}
		if x.Held || x.End < r.End || x.isInferred() {
			x.end(max(x.End, r.End), r.Reason, r.EndAt, now)
		} else if x.End == r.End {
			x.EndAt = max(x.EndAt, r.EndAt)
		}
	}
	if !isKnown {
		r.LastTransaction = r.EndAt
		*all = append(*all, *r)
	}
}

// kindOf returns what a reported end says about the client. A deletion by a program that is no agent applies to all servers, like a release.
func (by *Reporter) kindOf(reason binding.State) End {
	if reason == binding.Expired || (reason == binding.Deleted && by.Server.Runs) {
		return Deleted
	}
	return Released
}
