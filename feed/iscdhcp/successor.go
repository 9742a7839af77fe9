package iscdhcp

import "time"

// successorWithin is how soon after its last look at the old lease file the agent must find the new one. After a longer time, dhcpd may have
// served from a third file.
const successorWithin = 3 * poll

// successor checks whether a new lease file of dhcpd -4 has the same data as the old one, which the agent has read to its end. The cluster cannot
// tell: if it was away for long, the new file has nothing that it knows, like that of a server which has lost all. A nil *successor continues
// nothing.
type successor struct {
	awaited map[[4]byte]int64 // the ends of the old file's running leases that the new file has not shown yet
	newest  int64             // the old file's newest transaction
	revives bool              // the new file has a running lease that the old one had ended or replaced, as a backup does
}

// expectSuccessor is called when a replaced file was read to its end.
func (f *follower) expectSuccessor() *successor {
	wasFollowed := !f.resyncDue && !f.readsFormerFile && time.Since(f.currentAt) < successorWithin
	wasWhole := !f.leftOut.Any() && !f.source.problems.Has(unwrittenFile)
	if !f.source.IPv4() || !wasFollowed || !wasWhole {
		return nil
	}
	s := &successor{awaited: map[[4]byte]int64{}, newest: f.marks.at}
	now := f.source.config.Host.Now().Unix()
	for address, g := range f.source.grants {
		if g.ends > now {
			s.awaited[address.As4()] = g.ends
		}
	}
	return s
}

// find takes the next block of the new file, before known has it.
func (s *successor) find(l *lease, known grants, now int64) {
	if s == nil || l.status != active {
		return
	}
	if key := l.v4.Address.As4(); l.ends >= s.awaited[key] {
		delete(s.awaited, key)
	}
	g, ok := known[l.v4.Address]
	isUnknownAndOld := !ok && l.transaction <= s.newest
	isJustGranted := max(now-l.transaction, l.transaction-now) <= clockSlack
	onlyLooksOld := isJustGranted && max(g.starts, s.newest) > now+clockSlack // the clock was set back
	if l.activeAt(now) && !onlyLooksOld && (isUnknownAndOld || l.v4.starts < g.starts) {
		s.revives = true
	}
}

func (s *successor) continues() bool { return s != nil && len(s.awaited) == 0 && !s.revives }
