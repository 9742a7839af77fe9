package ingest

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Limits on the reports that a node keeps.
const (
	maxReports     = 4096             // reports of all agents together
	reportKept     = 10 * time.Minute // how long a report is kept after its session has ended
	maxInstance    = 255              // octets of an instance's name
	maxScopes      = 4                // of one server in a relationship
	maxLink        = 43               // octets of a prefix
	maxTroubleText = 1024             // octets of a report's trouble
)

// Report is the newest status report of an agent, as the leader has stored it.
type Report struct {
	Source    string           // the name of the source that the agent feeds
	Report    *ingestv1.Report // the report's content; the caller must not modify it
	Received  time.Time        // when the report arrived, by this node's clock
	Connected bool             // whether the agent's session is still open

	subnets subnets
}

// reporter identifies one agent of a source.
type reporter struct{ source, instance string }

// storedReport is a report and the session that delivered it.
type storedReport struct {
	Report
	session *localSession // nil when it has ended
	ended   time.Time     // when the session ended

	troubles []trouble // the agent's problems that the cluster has detected
	turns    int       // how often two sessions with this agent name have alternated; a reconnect does not count
	turned   time.Time // when they last alternated
}

// turnTime is how long the problem SameAgent is reported after its last sign. Agents report every few seconds.
const turnTime = 30 * time.Second

// reports stores, for operators, the reports of agents that have or recently had a session with this node as leader.
type reports struct {
	now      func() time.Time
	most     int
	log      *slog.Logger
	comparer comparer

	mu     sync.Mutex
	newest map[reporter]*storedReport
	absent map[string]*absence // by source
	silent map[string]silence  // by source, as of the last call of noteSilence
	leads  bool                // whether this node led when miss was called last
}

func newReports(log *slog.Logger, c comparer) *reports {
	return &reports{now: time.Now, most: maxReports, log: log, comparer: c, newest: map[reporter]*storedReport{}, absent: map[string]*absence{}}
}

// take stores an agent's report, without unknown fields and with long texts cut. All reports of a session count for the instance that its
// first report names.
func (r *reports) take(s *localSession, in *ingestv1.Report) {
	in.Instance, in.Trouble = clip(in.GetInstance(), maxInstance), clip(in.GetTrouble(), maxTroubleText)
	in.ProtoReflect().SetUnknown(nil)
	in.Problems, in.Declined = problemsOf(in), declinedOf(in)
	in.Relationships = relationshipsOf(in)
	if in.Version != nil {
		*in.Version = clip(in.GetVersion(), maxInstance)
	}
	hasSubnets := in.Subnets != nil
	known := takeSubnets(in, r.now())
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.gone {
		return // it was received while the session ended
	}
	if s.instance == nil {
		s.instance = &in.Instance
	}
	in.Instance = *s.instance
	again := s.reported
	s.reported = true
	key := reporter{s.session.Source, in.GetInstance()}
	k := r.newest[key]
	if k == nil {
		r.makeRoom()
		k = &storedReport{}
		r.newest[key] = k
	}
	if !hasSubnets && k.session == s {
		known = k.subnets
	}
	k.Report = Report{Source: key.source, Report: in, Received: r.now(), Connected: true, subnets: known}
	if again && k.session != nil && k.session != s {
		k.turns, k.turned = k.turns+1, r.now()
	}
	k.session = s
	r.look(key, k)
}

// NoRoom is the code of the problem of an agent that was refused, because its source has store.MaxAgents agents.
const NoRoom = "no-room"

// refuse stores a report for an agent that gets no session, so that operators see why.
func (r *reports) refuse(s *localSession, why string) {
	r.take(s, &ingestv1.Report{Instance: s.hello, Trouble: why, Problems: []*ingestv1.Problem{{Code: NoRoom, Text: why}}})
	r.end(s)
}

// problemsOf returns the problems of a report, limited in number and length. A feeder that is not Leasehold's agent may set only the field Trouble.
// problemsOf then makes one problem from that text.
func problemsOf(r *ingestv1.Report) (out []*ingestv1.Problem) {
	for _, p := range r.GetProblems()[:min(len(r.GetProblems()), ingestv1.MaxProblems)] {
		out = append(out, &ingestv1.Problem{Code: clip(p.GetCode(), maxInstance), Text: clip(p.GetText(), maxTroubleText), Link: clip(p.GetLink(), maxLink)})
	}
	switch {
	case len(out) > 0 || r.GetTrouble() == "":
		return out
	case r.GetAway():
		return []*ingestv1.Problem{{Code: ingestv1.ProblemUnreadable, Text: r.GetTrouble()}}
	}
	return []*ingestv1.Problem{{Code: ingestv1.ProblemNotice, Text: r.GetTrouble()}}
}

// declinedOf returns what is kept of the counts of declined addresses in a report.
func declinedOf(r *ingestv1.Report) (out []*ingestv1.Declined) {
	for _, d := range r.GetDeclined()[:min(len(r.GetDeclined()), ingestv1.MaxDeclined)] {
		out = append(out, &ingestv1.Declined{Link: clip(d.GetLink(), maxLink), Addresses: d.GetAddresses()})
	}
	return out
}

// relationshipsOf returns what is kept of the relationships in a report.
func relationshipsOf(r *ingestv1.Report) []*ingestv1.Relationship {
	clipScopes := func(all []string) (out []string) {
		for _, scope := range all[:min(len(all), maxScopes)] {
			out = append(out, clip(scope, maxInstance))
		}
		return out
	}
	kept := slices.Clone(r.GetRelationships()[:min(len(r.GetRelationships()), ingestv1.MaxRelationships)])
	for _, x := range kept {
		x.ProtoReflect().SetUnknown(nil)
		for _, text := range []*string{&x.Name, &x.Mode, &x.State, &x.Partner, &x.PartnerState, &x.DisabledBy} {
			*text = clip(*text, maxInstance)
		}
		x.Scopes, x.PartnerScopes = clipScopes(x.GetScopes()), clipScopes(x.GetPartnerScopes())
	}
	return kept
}

// agent returns the name of the session's agent, or "" if the agent has not sent its name yet.
func (l *localSession) agent() string {
	if l.hello != "" {
		return l.hello
	}
	r := l.service.reports
	r.mu.Lock()
	defer r.mu.Unlock()
	if l.instance == nil {
		return ""
	}
	return *l.instance
}

// makeRoom deletes expired reports. If there is still no room for one more, it deletes the oldest report, preferring those of ended sessions.
func (r *reports) makeRoom() {
	r.forget()
	if len(r.newest) < r.most {
		return
	}
	var oldest reporter
	var found *storedReport
	for key, k := range r.newest {
		if found == nil || (found.session != nil && k.session == nil) ||
			((found.session == nil) == (k.session == nil) && k.Received.Before(found.Received)) {
			oldest, found = key, k
		}
	}
	delete(r.newest, oldest)
}

// forget deletes the reports of sessions that ended more than reportKept ago.
func (r *reports) forget() {
	now := r.now()
	for key, k := range r.newest {
		if k.session == nil && now.Sub(k.ended) > reportKept {
			delete(r.newest, key)
		}
	}
}

// end marks the report of an agent whose session has ended.
func (r *reports) end(s *localSession) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s.gone = true
	if s.instance == nil {
		return
	}
	if k := r.newest[reporter{s.session.Source, *s.instance}]; k != nil && k.session == s {
		k.session, k.Connected, k.ended = nil, false, r.now()
	}
}

// list returns the newest reports of all agents, sorted by source and instance.
func (r *reports) list() []Report {
	r.mu.Lock()
	r.forget()
	out := make([]Report, 0, len(r.newest))
	for key, k := range r.newest {
		r.look(key, k)
		out = append(out, k.shown())
	}
	out = r.addAbsent(out)
	r.mu.Unlock()
	slices.SortFunc(out, func(a, b Report) int {
		return cmp.Or(strings.Compare(a.Source, b.Source), strings.Compare(a.Report.GetInstance(), b.Report.GetInstance()))
	})
	return out
}

// Reports returns the newest report of every agent that is connected to this node as the leader, or was connected in the last ten minutes. If
// all agents of a source have disconnected (see FollowAgents), Reports adds a report for each missing agent. The result is sorted by source
// and instance.
func (s *Service) Reports() []Report {
	s.findAbsences() // on a new leader, FollowAgents may not have looked for absent agents yet
	return s.reports.list()
}

// StartAgain asks all connected agents for a resync.
func (s *Service) StartAgain() { s.local.startAgain(func(string) bool { return true }) }

// RequestResync asks the connected agents of these sources for a resync.
func (s *Service) RequestResync(sources ...string) {
	s.local.startAgain(func(source string) bool { return slices.Contains(sources, source) })
}

// Forgot deletes the reports of a source's disconnected agents. If the argument instance is not empty, Forgot deletes only the report of the
// agent with that instance name. Forgot is called after an operator has made the cluster forget the leases of that source or agent.
func (s *Service) Forgot(source, instance string) {
	s.reports.mu.Lock()
	defer s.reports.mu.Unlock()
	if instance == "" {
		delete(s.reports.absent, source)
	}
	for key, k := range s.reports.newest {
		if key.source == source && k.session == nil && (instance == "" || instance == key.instance) {
			delete(s.reports.newest, key)
		}
	}
}

// clip cuts a text of an agent's report to at most the given number of octets. It replaces control characters with spaces, so that the text is
// safe to print on a terminal.
func clip(s string, octets int) string {
	if len(s) > octets {
		s = strings.Clone(strings.ToValidUTF8(s[:octets], "")) // without the copy, the whole text would stay in memory
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, s)
}
