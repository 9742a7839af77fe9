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
	maxReports     = 4096             // of all agents
	reportKept     = 10 * time.Minute // after the end of the session
	maxInstance    = 255              // octets of an instance's name
	maxProblems    = 8                // of one report
	maxTroubleText = 1024             // octets of a report's trouble
)

// Report is the newest report of an agent.
type Report struct {
	Source    string
	Report    *ingestv1.Report // not to be changed
	Received  time.Time        // by this node's clock
	Connected bool             // whether the session is open
}

// reporter is who reports: one of the agents of a source.
type reporter struct{ source, instance string }

// storedReport is a report, and who brought it.
type storedReport struct {
	Report
	session *localSession // nil when it has ended
	ended   time.Time     // when it did

	troubles []trouble // what the cluster sees of the agent
	turns    int       // how often a session has reported again after another one of the same name: an agent that reconnects never does
	turned   time.Time // when it did last
}

// turnTime is how long two agents of one name are told of after the last sign of it. Agents report every few seconds.
const turnTime = 30 * time.Second

// reports are those of the agents whose sessions are, or lately were, on this node while it led. They are what operators see.
type reports struct {
	now      func() time.Time
	most     int
	log      *slog.Logger
	comparer comparer // nil: nobody compares

	mu     sync.Mutex
	newest map[reporter]*storedReport
	absent map[string]*absence // by source
	leads  bool                // whether this node led when miss was called last
}

func newReports(log *slog.Logger, c comparer) *reports {
	return &reports{now: time.Now, most: maxReports, log: log, comparer: c, newest: map[reporter]*storedReport{}, absent: map[string]*absence{}}
}

// take keeps the report of an agent, and nothing that it does not show. A session reports for one instance, the first that
// it names.
func (r *reports) take(s *localSession, in *ingestv1.Report) {
	in.Instance, in.Trouble = clip(in.GetInstance(), maxInstance), clip(in.GetTrouble(), maxTroubleText)
	in.ProtoReflect().SetUnknown(nil)
	in.Problems = problemsOf(in)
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
	k.Report = Report{Source: key.source, Report: in, Received: r.now(), Connected: true}
	if again && k.session != nil && k.session != s {
		k.turns, k.turned = k.turns+1, r.now()
	}
	k.session = s
	r.look(key, k)
}

// problemsOf returns what is kept of the problems in a report. An older agent sends only its trouble.
func problemsOf(r *ingestv1.Report) (out []*ingestv1.Problem) {
	for _, p := range r.GetProblems()[:min(len(r.GetProblems()), maxProblems)] {
		out = append(out, &ingestv1.Problem{Code: clip(p.GetCode(), maxInstance), Text: clip(p.GetText(), maxTroubleText)})
	}
	switch {
	case len(out) > 0 || r.GetTrouble() == "":
		return out
	case r.GetAway():
		return []*ingestv1.Problem{{Code: ingestv1.ProblemUnreadable, Text: r.GetTrouble()}}
	}
	return []*ingestv1.Problem{{Code: ingestv1.ProblemNotice, Text: r.GetTrouble()}}
}

// agent returns the name of the agent that feeds by this session; empty if it has not said it yet.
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

// makeRoom forgets agents' reports that are old, and then, when there is no room for one more, what was received longest
// ago: of an ended session if there is one.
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

// forget forgets the reports of agents that have gone for long.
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
	if s.gone = true; s.instance == nil {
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

// Reports is the newest report of every agent whose session is on this node, as leader, or was so within ten minutes, and one for each agent
// that is missing (see FollowAgents); sorted by source and instance.
func (s *Service) Reports() []Report { return s.reports.list() }

// StartAgain has all agents start again with everything that they have. It is called when leases have ended because an operator has said so:
// another source may have had the same leases, and lost them to the one that was forgotten.
func (s *Service) StartAgain() { s.local.startAgain() }

// Forgot is told that an operator has had the leases of a source forgotten; with an instance, only those of this agent. It forgets what agents
// have reported that no longer feed the source.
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

// clip is the beginning of a text in an agent's report, of at most so many octets, for a line on a terminal: what would
// control that is a space.
func clip(s string, octets int) string {
	if len(s) > octets {
		s = strings.Clone(strings.ToValidUTF8(s[:octets], "")) // else all of it stays in memory
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, s)
}
