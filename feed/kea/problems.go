package kea

import (
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
)

// The problems that this package finds. The readers in its internal packages declare theirs.
var (
	// The problems of a readerRun. After Read has returned an error, readerFailed lasts until a resync begins, and readerStale until it ends.
	readerFailed = problem.Problem{About: aboutReading, Code: problem.Fault, MissesLeases: true}
	readerStale  = problem.Problem{About: aboutReading, Code: problem.Lagging, MissesLeases: true, Text: "no resync has ended since reading failed"}

	// The problems of a fileReader. Only deadFile means that leases are missed: the file has every change, also without the command API and
	// pushes.
	deadFile        = problem.Problem{About: "Kea's lease file", Code: problem.Fault, MissesLeases: true}
	noAnswer        = problem.Problem{About: control.AboutAPI, Code: problem.Fault}
	pushesOffNotice = problem.Problem{About: control.AboutPushes, Code: problem.Notice}
	fileLeft        = problem.Problem{About: "Kea's next lease file", Code: problem.Notice,
		Text: "Kea's configuration names another place for its leases, so the lease file does not prove that a lease is missing: change leases when Kea restarts"}

	// The problems of a Server.
	leftOut       = problem.Problem{About: "Kea's unreadable leases", Code: problem.Notice}
	pushesOff     = problem.Problem{About: control.AboutPushes, Code: problem.Fault, Text: control.ErrNoUpdates.Error()}
	pushesLost    = problem.Problem{About: control.AboutPushes, Code: problem.Lagging, MissesLeases: true, Text: "a push was lost since the last resync"}
	foreignPushes = problem.Problem{About: "pushes of Kea's other server", Code: problem.Fault}
	twoSenders    = problem.Problem{About: "pushes of Kea's HA partner", Code: problem.Notice}
	strayLeases   = problem.Problem{About: "the subnet ids of leases", Code: problem.Notice}
	partnerCutOff = problem.Problem{About: "Kea's HA pair", Code: problem.Lagging, MissesLeases: true, Text: "Kea may not get the leases of its HA partner"}
)

const aboutReading = "the reading of Kea's leases"

// problems returns all current problems of the source. It is safe for concurrent use.
func (s *Server) problems() (l problem.List) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.readers {
		l = l.Add(w.problems()...)
	}
	if s.unpushed.Load() {
		l = l.Add(pushesOff)
	}
	if s.config.Leases == "" && s.lostPushes.Load() != s.mendedPushes.Load() {
		l = l.Add(pushesLost)
	}
	if s.config.Control != nil && s.config.Control.MayMiss() {
		l = l.Add(partnerCutOff)
	}
	foreign := foreignPushes.With(s.foreigners.trouble(s.family.Get()))
	if s.counter.read().Pushed > 0 {
		foreign.Code = problem.Notice // the right server pushes too
	}
	return l.Add(leftOut.With(s.unread.notice(s.config.now())), strayLeases.With(s.strays.notice()), foreign, twoSenders.With(s.senders.notice()))
}
