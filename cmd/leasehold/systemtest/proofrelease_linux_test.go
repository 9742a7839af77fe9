package systemtest

import (
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/protocol/udp"
)

// This file judges the opposite of a wrong "no": an answer with a lease that its client has released, and that no server has.

// heldEnd is how long the agent of a database may hold an end back (feed/DESIGN.md).
const heldEnd = 2 * time.Second

// releaseCount counts the released leases of a site for which an answer was judged.
type releaseCount struct {
	all   int
	early int // before their expiry: only these show that the release has ended them
}

// noteGap says that the agents of some servers may never see what these have written lately, or write from now until noteReading.
func (j *proofJudge) noteGap(servers ...*proofServer) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, v := range servers {
		delete(j.reads, v)
	}
}

// noteReading says that all agents of a site follow their servers.
func (j *proofJudge) noteReading(s *proofSite) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.readFilesLocked(s)
	for _, v := range s.servers {
		if j.reads[v].IsZero() {
			j.reads[v] = time.Now()
		}
	}
}

// couldReadEndLocked reports whether an agent has followed a claim's server from its end until now. Otherwise the lease may count as lost, and stay.
func (j *proofJudge) couldReadEndLocked(c *claim) bool {
	s := c.server.site
	return slices.ContainsFunc(s.servers, func(v *proofServer) bool {
		since, ok := j.reads[v]
		return ok && since.Before(c.until) && (v == c.server || s.database != nil)
	})
}

// findReleaseLocked returns the last lease of an address if its client has released it, no server has had the address since a time, and
// agents could read that. Otherwise it returns nil.
func (j *proofJudge) findReleaseLocked(r *addressRecord, since time.Time) (released *claim) {
	last := map[*proofServer]*claim{}
	for _, c := range r.claims {
		last[c.server] = c
	}
	for _, c := range last {
		at, endedEarly := r.released[c.client], c.until.Before(c.expires)
		mayBeLost := endedEarly && !j.couldReadEndLocked(c)
		switch {
		case c.until.After(since), mayBeLost && c.expires.Add(r.site.lifetime).After(since): // a lost prefix stays for one more lifetime
			return nil
		case endedEarly && !mayBeLost && at.Before(c.until) && at.After(r.claims[len(r.claims)-1].from):
			released = c
		}
	}
	return released
}

// listReleases returns the addresses of a site for which findReleaseLocked has a lease.
func (j *proofJudge) listReleases(s *proofSite, since time.Time) (addresses []netip.Addr) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.readFilesLocked(s)
	for address, r := range j.addresses {
		if r.site == s && j.findReleaseLocked(r, since) != nil {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// judgeRelease judges whether an answer for one of listReleases has had a lease, unless a server has given the address again meanwhile.
func (j *proofJudge) judgeRelease(address netip.Addr, since time.Time, told bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	r := j.addresses[address]
	s := r.site
	j.readFilesLocked(s)
	c := j.findReleaseLocked(r, since)
	if c == nil {
		return
	}
	if count, at := j.releases[s], r.released[c.client]; at.After(r.judged) {
		if count.all++; time.Now().Before(c.expires) {
			count.early++
		}
		j.releases[s], r.judged = count, at
	}
	if told {
		j.failLocked(s, address, "an answer has %v, but no server has it, and client %08x has released it at %s", address, c.client,
			r.released[c.client].Format(eventTime))
	}
}

func (j *proofJudge) countReleases(s *proofSite) releaseCount {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.releases[s]
}

// judgeReleases asks for the released leases of a site that is without a fault. It first waits for the agents, so a slow machine makes no answer wrong.
func (h *proofHistory) judgeReleases(s *proofSite) {
	h.judge.readFiles(s)
	since := time.Now()
	if s.database != nil {
		since = since.Add(-heldEnd)
	}
	h.awaitProof(s)
	addresses := h.judge.listReleases(s, since)
	if s.ipv6 {
		if listed := h.routers[s].fetchPrefixes(h.t.Context()); listed != nil {
			for _, address := range addresses {
				_, told := listed[address]
				h.judge.judgeRelease(address, since, told)
			}
		}
		return
	}
	for i, address := range addresses {
		if answer := answerWithin(h.asker.byAddress(h.Nodes[i%len(h.Nodes)], address), udp.DefaultHold); answer != answerNone {
			h.judge.judgeRelease(address, since, answer == answerActive)
		}
	}
}
