package renewals

import (
	"cmp"
	"maps"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	minMissing = 6  // fewer clients than this may leave together by chance
	maxListed  = 20 // of the stalls of a report, and of the names in one
)

// isMany reports whether a part is enough for a finding.
func isMany(part, all uint64) bool { return 5*part >= all }

// isFew reports whether a part is so small that each of its clients may have a reason of its own.
func isFew(part, all uint64) bool { return part == 0 || 10*part < all }

// isHit reports whether more than a few clients are missing.
func (t *tally) isHit() bool { return !isFew(t.Missing, t.Clients) }

// watched returns the number of usual clients, or 0 if they are too few for a finding.
func (t *tally) watched() uint64 {
	if isMany(t.Usual, t.Clients) {
		return t.Usual
	}
	return 0
}

// suspect is a link, a relay or a source, in one address family.
type suspect struct {
	about, name string
	ipv4        bool
}

// member is a group, with the suspects that it belongs to: its source, its relay and its link. The relay may have no name.
type member struct {
	*state
	suspects [3]suspect
	named    bool // whether a finding has its missing clients already
}

// loss is the sum of a suspect's members, without the missing clients that a finding has already.
type loss struct {
	tally
	hit     []*member // those that miss more than a few clients
	well    uint64    // clients of the others, where somebody has renewed since the loss
	stalled bool      // whether a member that is hit is stalled
}

func sumUp(members []*member) (l loss) {
	for _, m := range members {
		l.Clients, l.Timely, l.Newest = l.Clients+m.Clients, l.Timely+m.Timely+m.Prefixless, max(l.Newest, m.Newest)
		if m.isHit() && !m.named {
			l.addMissing(&m.tally)
			l.hit, l.stalled = append(l.hit, m), l.stalled || m.Stalled
		}
	}
	slices.SortFunc(l.hit, func(a, b *member) int { return cmp.Compare(a.Due, b.Due) })
	for i, n := 0, uint64(0); 2*n < l.Missing; i++ {
		l.Due, n = l.hit[i].Due, n+l.hit[i].Missing
	}
	for _, m := range l.hit {
		if m.Due >= l.Due-m.Interval {
			l.FirstDue, l.FirstOffline = earlier(l.FirstDue, m.FirstDue), earlier(l.FirstOffline, m.FirstOffline)
		}
	}
	for _, m := range members {
		switch {
		case m.Newest < l.Due-minSlack:
		case m.isHit():
			l.Renewed += m.Renewed
		default:
			l.well, l.Renewed = l.well+m.Clients, l.Renewed+m.Timely
		}
	}
	return l
}

// isLarge reports whether enough clients are missing for a finding to begin.
func (l *loss) isLarge() bool { return l.Missing >= minMissing && isMany(l.Missing, l.Clients) }

// isProven reports whether there is no reason to wait. Where others renew, the late clients may yet rebind to another server. Those whose
// leases were released may be restarting.
func (l *loss) isProven() bool {
	return !isFew(l.Certain, l.Missing) || isFew(l.Renewed+l.Deleted, l.Missing)
}

// lasts reports whether a finding that has begun goes on.
func (l *loss) lasts() bool { return l.stalled && l.Missing >= minMissing && l.isHit() }

// listMembers returns the members of each suspect. If too few clients are missing for a finding, it returns none, and ends all stalls.
func listMembers(groups map[Place]*Group) map[suspect][]*member {
	var missing uint64
	for _, g := range groups {
		if g.isHit() {
			missing += g.Missing
		}
	}
	members := map[suspect][]*member{}
	for p, g := range groups {
		if missing < minMissing {
			g.Stalled = false
			continue
		}
		ipv4 := p.Link.Addr().Is4()
		m := &member{state: &g.state, suspects: [...]suspect{{diagnose.Source, p.Source, ipv4}, {diagnose.Relay, g.Relay, ipv4}, {diagnose.Link, p.Link.String(), ipv4}}}
		for _, s := range m.suspects {
			if s.name != "" {
				members[s] = append(members[s], m)
			}
		}
	}
	return members
}

// findStalls sets Stalled of all groups, and names each loss once. Those with most missing clients come first.
func findStalls(groups map[Place]*Group) []*adminv1.RenewalStall {
	members, whole := listMembers(groups), map[suspect]bool{}
	for s, all := range members {
		l := sumUp(all)
		for _, m := range l.hit {
			m.Stalled = m.Stalled || l.isLarge() && l.isProven()
		}
		whole[s] = l.Missing >= minMissing && isFew(l.well, l.Clients)
	}
	byName := map[suspect]*adminv1.RenewalStall{}
	name := func(about string, fits func(suspect, *loss) bool) {
		for s, all := range members {
			if s.about != about {
				continue
			}
			if l := sumUp(all); l.lasts() && fits(s, &l) {
				for _, m := range l.hit {
					m.named = true
				}
				s.ipv4 = false
				byName[s] = describeStall(s, &l, byName[s])
			}
		}
	}
	// First a source or a relay of which no part is well. Then the rest, by the smallest thing that has enough of it.
	name(diagnose.Source, func(s suspect, l *loss) bool { return whole[s] && !l.isWithinOne(diagnose.Relay, diagnose.Link) })
	name(diagnose.Relay, func(s suspect, l *loss) bool {
		return whole[s] && (whole[suspect{s.about, s.name, !s.ipv4}] || !l.isWithinOne(diagnose.Link))
	})
	for _, about := range [...]string{diagnose.Link, diagnose.Relay, diagnose.Source} {
		name(about, func(suspect, *loss) bool { return true })
	}
	for _, all := range members {
		for _, m := range all {
			m.Stalled = m.named
		}
	}
	return sortStalls(byName)
}

func sortStalls[K comparable](stalls map[K]*adminv1.RenewalStall) []*adminv1.RenewalStall {
	out := slices.SortedFunc(maps.Values(stalls), func(a, b *adminv1.RenewalStall) int {
		return cmp.Or(cmp.Compare(b.GetLate(), a.GetLate()), cmp.Compare(a.GetSubject(), b.GetSubject()))
	})
	return out[:min(len(out), maxListed)]
}

// isWithinOne reports whether one suspect of these kinds has all but a few of the missing clients.
func (l *loss) isWithinOne(about ...string) bool {
	missing := map[suspect]uint64{}
	for _, m := range l.hit {
		for _, s := range m.suspects {
			if missing[s] += m.Missing; s.name != "" && slices.Contains(about, s.about) && isFew(l.Missing-missing[s], l.Missing) {
				return true
			}
		}
	}
	return false
}

// describeStall returns the stall of a suspect. other is its stall in the other family, or nil; most customers are then in both.
func describeStall(s suspect, l *loss, other *adminv1.RenewalStall) *adminv1.RenewalStall {
	retrying, since, offline := isMany(l.Retrying, l.Missing), l.FirstDue, l.FirstOffline
	if l.Renewed == 0 && !retrying {
		since = earlier(l.Newest, l.FirstOffline)
	}
	if isFew(l.Offline, l.Missing) {
		offline = l.NextOffline
	}
	out := &adminv1.RenewalStall{
		About: s.about, Subject: s.name, Retrying: retrying || other.GetRetrying(), IntervalMs: other.GetIntervalMs(),
		SinceMs: max(int64(since), other.GetSinceMs()), OfflineMs: min(int64(offline), cmp.Or(other.GetOfflineMs(), int64(never))),
		Clients: max(l.Clients, other.GetClients()), Timely: max(l.Timely, other.GetTimely()), Renewed: max(l.Renewed, other.GetRenewed()),
		Late: max(l.Missing, other.GetLate()), Offline: max(l.Offline, other.GetOffline()), Deleted: max(l.Deleted, other.GetDeleted()),
		Sources: other.GetSources(), Relays: other.GetRelays(), Links: other.GetLinks(),
		Undefined: !slices.ContainsFunc(l.hit, func(m *member) bool { return m.Defined }) && (other == nil || other.GetUndefined()),
	}
	for i, names := range [...]*[]string{&out.Sources, &out.Relays, &out.Links} {
		for _, m := range l.hit {
			if out.IntervalMs = max(out.IntervalMs, int64(cmp.Or(m.DueAfter, m.Interval))); m.suspects[i].name != "" {
				*names = append(*names, m.suspects[i].name)
			}
		}
		slices.Sort(*names)
		*names = slices.Compact(*names)
	}
	out.LinkCount = uint32(len(out.Links)) + other.GetLinkCount() - uint32(len(other.GetLinks()))
	out.Links, out.Relays = out.Links[:min(len(out.Links), maxListed)], out.Relays[:min(len(out.Relays), maxListed)]
	return out
}

// findUnseen returns the sources that no agent has seen for so long that many of their leases have run out. Only the agent may be at fault.
func findUnseen(groups map[Place]*Group) []*adminv1.RenewalStall {
	bySource := map[string]*adminv1.RenewalStall{}
	for p, g := range groups {
		s := bySource[p.Source]
		if s == nil {
			s = &adminv1.RenewalStall{About: diagnose.Source, Subject: p.Source}
			bySource[p.Source] = s
		}
		s.Clients, s.Late = s.Clients+g.timely, s.Late+g.runOut
	}
	maps.DeleteFunc(bySource, func(_ string, s *adminv1.RenewalStall) bool { return s.Late < minMissing || !isMany(s.Late, s.Clients) })
	return sortStalls(bySource)
}
