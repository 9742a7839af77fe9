package systemtest

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const eventTime = "15:04:05.000"

// claim is a time in which a server surely has a lease without interruption. It begins when the test has read it, so a slow machine only
// makes it shorter.
type claim struct {
	server      *proofServer
	client      uint32
	taken       time.Time // since when the server has a lease of the address, for any client
	from, until time.Time
	expires     time.Time // after until, if the server has ended or lost the lease
}

// addressRecord is what the judge knows of an address or prefix.
type addressRecord struct {
	site     *proofSite
	claims   []*claim // the newest
	released map[uint32]time.Time
	judged   time.Time // the last release that was counted
	answer   answer4   // the last
	story    []string
}

// proofJudge holds the cluster to its promise (docs/ipv4.md), by the servers' own files and databases.
type proofJudge struct {
	t testing.TB

	mu        sync.Mutex
	addresses map[netip.Addr]*addressRecord
	counts    map[*proofServer]time.Time // since when; a server in maintenance is not in it
	faults    map[*proofSite][]string    // the newest
	wrong     map[string]int             // by site
	reported  map[*proofSite]time.Time
	reads     map[*proofServer]time.Time // since when its agent can see all that it writes
	releases  map[*proofSite]releaseCount
}

func newProofJudge(t testing.TB) *proofJudge {
	return &proofJudge{t: t, addresses: map[netip.Addr]*addressRecord{}, counts: map[*proofServer]time.Time{}, faults: map[*proofSite][]string{},
		wrong: map[string]int{}, reported: map[*proofSite]time.Time{}, reads: map[*proofServer]time.Time{}, releases: map[*proofSite]releaseCount{}}
}

func appendNewest[T any](list []T, item T) []T { return append(list[max(0, len(list)-60):], item) }

func stampEvent(format string, args ...any) string {
	return time.Now().Format(eventTime) + " " + fmt.Sprintf(format, args...)
}

func (j *proofJudge) recordLocked(s *proofSite, address netip.Addr) *addressRecord {
	if j.addresses[address] == nil {
		j.addresses[address] = &addressRecord{site: s, released: map[uint32]time.Time{}}
	}
	return j.addresses[address]
}

// noteEvent adds a line to the story of an address.
func (j *proofJudge) noteEvent(s *proofSite, address netip.Addr, format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	r := j.recordLocked(s, address)
	r.story = appendNewest(r.story, stampEvent(format, args...))
}

func (j *proofJudge) noteRelease(s *proofSite, address netip.Addr, client uint32) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.recordLocked(s, address).released[client] = time.Now()
}

func (j *proofJudge) noteFault(s *proofSite, line string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.faults[s] = appendNewest(j.faults[s], line)
}

func (j *proofJudge) setCounting(v *proofServer, counts bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.counts[v] = time.Now(); !counts {
		delete(j.counts, v)
	}
	if d := v.site.database; d != nil { // it counts while one of its servers does
		if !slices.ContainsFunc(v.site.servers, func(v *proofServer) bool { return !j.counts[v].IsZero() }) {
			delete(j.counts, d.holder)
		} else if j.counts[d.holder].IsZero() {
			j.counts[d.holder] = time.Now()
		}
	}
}

func (j *proofJudge) readFiles(s *proofSite) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.readFilesLocked(s)
}

func (j *proofJudge) readFilesLocked(s *proofSite) {
	if d := s.database; d != nil {
		j.applyRowsLocked(d.holder, d.table.readRows(func(row fileRow) time.Time { return j.recordLocked(s, row.address).released[row.client] }))
		return
	}
	for _, v := range s.servers {
		rows, err := v.file.readRows()
		if err != nil {
			j.t.Errorf("read the leases of %s: %v", v.host.Name, err)
		}
		j.applyRowsLocked(v, rows)
	}
}

func (j *proofJudge) applyRowsLocked(v *proofServer, rows []fileRow) {
	for _, row := range rows {
		r := j.recordLocked(v.site, row.address)
		r.applyRow(v, row)
		meaning := "no lease"
		if !row.expires.IsZero() {
			meaning = "until " + row.expires.Format(time.TimeOnly)
		}
		r.story = appendNewest(r.story, stampEvent("%s wrote (%s) %s", v.host.Name, meaning, row.text))
	}
}

// setDown says that a site's database is about to stop, or runs again. Its leases count meanwhile.
func (j *proofJudge) setDown(s *proofSite, down bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.readFilesLocked(s)
	s.database.table.down = down
}

func (r *addressRecord) applyRow(v *proofServer, row fileRow) {
	now := time.Now()
	taken := now
	for _, c := range r.claims {
		if c.server != v || !c.until.After(now) {
			continue
		}
		if c.client == row.client && row.expires.After(now) {
			c.until, c.expires = row.expires, row.expires
			return
		}
		c.until, taken = now, c.taken
	}
	if row.expires.After(now) {
		r.claims = appendNewest(r.claims, &claim{server: v, client: row.client, taken: taken, from: now, until: row.expires, expires: row.expires})
	}
}

// removeLeases removes the files of a server that does not run, and with them its claims.
func (j *proofJudge) removeLeases(v *proofServer) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.readFilesLocked(v.site)
	for _, r := range j.addresses {
		r.applyRow(v, fileRow{})
	}
	v.file.close()
	v.removeLeases(j.t)
}

func (j *proofJudge) readFailoverState(v *proofServer) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.readFilesLocked(v.site)
	return v.file.failover
}

// listLeases returns the claims that the counting servers of a site have now.
func (j *proofJudge) listLeases(s *proofSite) map[netip.Addr][]claim {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.readFilesLocked(s)
	leases, now := map[netip.Addr][]claim{}, time.Now()
	for address, r := range j.addresses {
		if r.site != s {
			continue
		}
		for _, c := range r.claims {
			if c.until.After(now) && j.countedLocked(c, now) {
				leases[address] = append(leases[address], *c)
			}
		}
	}
	return leases
}

// countedLocked reports whether a claim's server has counted from a time until now.
func (j *proofJudge) countedLocked(c *claim, from time.Time) bool {
	since, ok := j.counts[c.server]
	return ok && since.Before(from)
}

// judgeAnswer judges an answer of DHCPv4 that has just arrived. A "no" is wrong if a counting server had the lease during the whole query.
func (j *proofJudge) judgeAnswer(q proofQuery, answer answer4) {
	j.mu.Lock()
	defer j.mu.Unlock()
	judge := func(address netip.Addr, key string, had func(*claim) bool) {
		if c := j.findWitnessLocked(j.addresses[address], func(c *claim) bool { return had(c) && j.countedLocked(c, q.sent) }); c != nil {
			j.reportLocked(address, c, fmt.Sprintf("%s from %s, asked by %s at %s", answer, q.node, key, q.sent.Format(eventTime)))
		}
	}
	r := j.addresses[q.address]
	if r != nil && r.answer != answer {
		r.answer, r.story = answer, appendNewest(r.story, stampEvent("%s answers %s", q.node, answer))
	}
	switch {
	case answer == answerActive:
	case r != nil:
		judge(q.address, "address", func(c *claim) bool { return c.taken.Before(q.sent) })
	case !q.address.IsValid():
		for address := range j.addresses {
			judge(address, "MAC address", func(c *claim) bool { return c.client == q.client && c.from.Before(q.sent) })
		}
	}
}

// clockError is by how much a lease may run out earlier in the cluster than by the test's clock. The cluster gets a lease's age, and adds it to
// its own clock, which is never exactly that of the server: least so just after an election.
const clockError = 250 * time.Millisecond

// findWitnessLocked returns a claim that fits, and that the server's file still has.
func (j *proofJudge) findWitnessLocked(r *addressRecord, fits func(*claim) bool) *claim {
	holds := func(c *claim) bool { return fits(c) && time.Until(c.until) > clockError }
	if r == nil || !slices.ContainsFunc(r.claims, holds) {
		return nil
	}
	j.readFilesLocked(r.site)
	if i := slices.IndexFunc(r.claims, holds); i >= 0 {
		return r.claims[i]
	}
	return nil
}

// judgeEnd checks whether the cluster was right to drop a prefix. The cluster had the prefix from the client's transaction at the given time. In
// DHCPv6 a node cannot withhold an answer, and changes may reach the cluster late. So the drop is wrong only if a server still has the lease, and no
// true end has happened since that transaction. A true end is a release, a lease for another client, or an end of the lease before this server got it.
//
// There is one exception. If the lifetime from that transaction has passed, the cluster only guesses that the lease still runs. It may then drop the
// prefix when the client has got a newer one (docs/lease-ends.md).
func (j *proofJudge) judgeEnd(what string, address netip.Addr, client uint32, transaction time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	r := j.addresses[address]
	c := j.findWitnessLocked(r, func(c *claim) bool {
		return c.client == client && j.countedLocked(c, transaction) && r.released[client].Before(transaction) &&
			!slices.ContainsFunc(r.claims, func(other *claim) bool {
				return other.until.After(transaction) && (other.client != client || !other.until.After(c.from))
			})
	})
	if c != nil && !(time.Since(transaction) > r.site.lifetime && j.hasNewerPrefixLocked(r, client, transaction)) {
		j.reportLocked(address, c, what)
	}
}

// hasNewerPrefixLocked reports whether a server has given the client another prefix than that of r since a time.
func (j *proofJudge) hasNewerPrefixLocked(r *addressRecord, client uint32, since time.Time) bool {
	for _, other := range j.addresses {
		if other != r && slices.ContainsFunc(other.claims, func(c *claim) bool { return c.client == client && c.from.After(since) }) {
			return true
		}
	}
	return false
}

// reportLocked fails the test for an answer that denies a claim.
func (j *proofJudge) reportLocked(address netip.Addr, c *claim, what string) {
	j.failLocked(c.server.site, address, "%s, but %s has %v for client %08x from %s until %s", what, c.server.host.Name, address, c.client,
		c.from.Format(eventTime), c.until.Format(eventTime))
}

// failLocked fails the test. One fault gives many wrong answers, so a site gets one report a minute.
func (j *proofJudge) failLocked(s *proofSite, address netip.Addr, format string, args ...any) {
	if j.wrong[s.name]++; time.Since(j.reported[s]) > time.Minute {
		j.reported[s] = time.Now()
		j.t.Error(stampEvent("WRONG: %s:\n%s", fmt.Sprintf(format, args...), j.tellStoryLocked(s, address)))
	}
}

// tellStory returns what clients, servers and nodes have said of an address, with the faults of that time and the ends of the agents' logs.
func (j *proofJudge) tellStory(s *proofSite, address netip.Addr) string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.tellStoryLocked(s, address)
}

func (j *proofJudge) tellStoryLocked(s *proofSite, address netip.Addr) string {
	lines := slices.Concat(j.recordLocked(s, address).story, j.faults[s])
	slices.SortStableFunc(lines, func(a, b string) int { return strings.Compare(a[:len(eventTime)], b[:len(eventTime)]) })
	for _, v := range s.servers {
		lines = append(lines, "the agent of "+v.host.Name+" logged:", v.readAgentLog())
	}
	return strings.Join(lines, "\n")
}

func (j *proofJudge) countWrong(s *proofSite) int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.wrong[s.name]
}
