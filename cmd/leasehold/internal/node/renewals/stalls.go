package renewals

import (
	"cmp"
	"maps"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	minMissed = 6  // fewer clients than this may stop together by chance
	maxListed = 20 // of the stalls of a report, and of the names in one
)

// suspect is a link, a relay or a source, in one address family.
type suspect struct {
	about, name string
	ipv4        bool
}

// member is a group, with the suspects that it belongs to: its source, its relay and its link. The relay may have no name.
type member struct {
	*state
	suspects [3]suspect
}

// Report returns the places whose clients have stopped renewing. relayOf returns the name of the relay of a place, or "".
func (t *Tracker) Report(relayOf func(Place) string) *adminv1.RenewalReport {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := &adminv1.RenewalReport{Clients: t.clients, Came: t.came, Missed: t.missed, CountedMs: int64(t.now)}
	var missed uint64
	for p, g := range t.groups {
		if g.Watched {
			g.Relay = cmp.Or(relayOf(p), g.Relay)
			out.Watched, missed = out.Watched+uint64(g.Usual+0.5), missed+uint64(g.Missed)
		}
	}
	if out.Watched = min(out.Watched, out.Clients); missed < minMissed {
		return out
	}
	members := map[suspect][]*member{}
	for p, g := range t.groups {
		ipv4 := p.Link.Addr().Is4()
		if !g.Watched {
			g.Relay = cmp.Or(relayOf(p), g.Relay)
		}
		m := &member{&g.state, [...]suspect{{diagnose.Source, p.Source, ipv4}, {diagnose.Relay, g.Relay, ipv4}, {diagnose.Link, p.Link.String(), ipv4}}}
		for _, s := range m.suspects {
			if s.name != "" {
				members[s] = append(members[s], m)
			}
		}
	}
	out.Stalls = explainStalls(members)
	out.Stalls = out.Stalls[:min(len(out.Stalls), maxListed)]
	return out
}

// explainStalls names each stall once, by the smallest thing that has nearly all of its missing renewals. Those with most late clients come first.
func explainStalls(members map[suspect][]*member) (out []*adminv1.RenewalStall) {
	stalled := map[suspect][]*member{}
	for s, all := range members {
		if late := findStalled(all); late != nil {
			stalled[s] = late
		}
	}
	explained, byName := map[*member]bool{}, map[suspect]*adminv1.RenewalStall{}
	for level, about := range [...]string{diagnose.Source, diagnose.Relay, diagnose.Link} {
		for s, late := range stalled {
			if s.about != about {
				continue
			}
			inBothFamilies := about == diagnose.Relay && stalled[suspect{about, s.name, !s.ipv4}] != nil
			rest := slices.DeleteFunc(slices.Clone(late), func(m *member) bool { return explained[m] })
			if 2*sumMissed(rest) < sumMissed(late) || !inBothFamilies && isWithinSmaller(rest, level, stalled) {
				continue
			}
			for _, m := range members[s] {
				explained[m] = true
			}
			name := suspect{about: about, name: s.name}
			byName[name] = describeStall(name, rest, byName[name])
		}
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b *adminv1.RenewalStall) int {
		return cmp.Or(cmp.Compare(b.GetLate(), a.GetLate()), cmp.Compare(a.GetSubject(), b.GetSubject()))
	})
}

// findStalled returns the members that miss renewals, if all have stopped together; else nil. A tenth of the clients may go on.
func findStalled(all []*member) []*member {
	if sumMissed(all) < minMissed {
		return nil
	}
	var late []*member
	var usual float64
	var fresh uint64
	quiet := quantile(all, 0.9, func(m *member) (binding.Time, float64) { return m.Since, m.Usual })
	for _, m := range all {
		if !m.Watched {
			continue
		}
		if usual += m.Usual; m.Since > quiet {
			continue
		}
		if _, slack := m.lateAfter(m.Valid); m.Since > quiet-slack {
			fresh += uint64(m.Fresh)
		}
		if m.Missed > 0 {
			late = append(late, m)
		}
	}
	// Clients that renew together are all quiet for most of the time, so only a good part of them is proof.
	missed := sumMissed(late)
	if missed < minMissed || float64(5*missed) < usual || missed <= 2*fresh {
		return nil
	}
	if began := quantile(late, 0.5, func(m *member) (binding.Time, float64) { return m.FirstMissed, float64(m.Missed) }); len(all) > 1 && began < quiet {
		return nil // others have renewed since
	}
	return late
}

func sumMissed(members []*member) (n uint64) {
	for _, m := range members {
		if m.Watched {
			n += uint64(m.Missed)
		}
	}
	return n
}

// quantile returns the time up to which members with a share of the whole weight lie. There must be a member.
func quantile(members []*member, share float64, of func(*member) (t binding.Time, weight float64)) (t binding.Time) {
	var left float64
	for _, m := range members {
		_, weight := of(m)
		left += share * weight
	}
	slices.SortFunc(members, func(a, b *member) int {
		x, _ := of(a)
		y, _ := of(b)
		return cmp.Compare(x, y)
	})
	for i := 0; i < len(members) && (i == 0 || left > 0); i++ {
		var weight float64
		t, weight = of(members[i])
		left -= weight
	}
	return t
}

// isWithinSmaller reports whether one stalled suspect below a level has nine tenths of the renewals that the members miss.
func isWithinSmaller(members []*member, level int, stalled map[suspect][]*member) bool {
	missed, all := map[suspect]uint64{}, sumMissed(members)
	for _, m := range members {
		for _, s := range m.suspects[level+1:] {
			if missed[s] += uint64(m.Missed); stalled[s] != nil && 10*missed[s] >= 9*all {
				return true
			}
		}
	}
	return false
}

// describeStall returns the stall of a suspect. other is its stall in the other family, or nil; most customers are then in both.
func describeStall(s suspect, late []*member, other *adminv1.RenewalStall) *adminv1.RenewalStall {
	out := &adminv1.RenewalStall{About: s.about, Subject: s.name, SinceMs: other.GetSinceMs(), OfflineMs: other.GetOfflineMs(),
		Sources: other.GetSources(), Relays: other.GetRelays(), Links: other.GetLinks()}
	var usual float64
	for _, m := range late {
		since := m.Since
		if _, slack := m.lateAfter(m.Valid); m.Partial || m.Retrying {
			since = m.FirstMissed - slack
		}
		out.Retrying = out.Retrying || m.Retrying
		out.SinceMs, out.OfflineMs = max(out.SinceMs, int64(since)), min(cmp.Or(out.OfflineMs, int64(never)), int64(cmp.Or(m.Offline, m.Checked)))
		out.Late, out.Renewed, usual = out.Late+uint64(m.Late), out.Renewed+uint64(m.Renewed), usual+m.Usual
		out.IntervalMs = max(out.IntervalMs, int64(m.Interval))
		for i, names := range [...]*[]string{&out.Sources, &out.Relays, &out.Links} {
			if name := m.suspects[i].name; name != "" {
				*names = append(*names, name)
			}
		}
	}
	out.Late, out.Renewed = max(out.Late, other.GetLate()), max(out.Renewed, other.GetRenewed())
	out.Clients = max(uint64(usual+0.5), out.Late, other.GetClients())
	for _, names := range [...]*[]string{&out.Sources, &out.Relays, &out.Links} {
		slices.Sort(*names)
		*names = slices.Compact(*names)
	}
	out.LinkCount = uint32(len(out.Links)) + other.GetLinkCount() - uint32(len(other.GetLinks()))
	out.Links, out.Relays = out.Links[:min(len(out.Links), maxListed)], out.Relays[:min(len(out.Relays), maxListed)]
	return out
}
