package histories

import (
	"fmt"
	"io"
	"math/rand/v2"

	"github.com/leasehold/leasehold/fsm/binding"
)

// verdict is the result of one store in one history.
type verdict struct {
	faults map[fault]bool
	answer answer // the store's last answer
	warns  bool   // the store shows a conflict at the end of the history
}

// verdicts has the results of one history at the old and at the new format level.
type verdicts struct{ old, new verdict }

// judge applies one history to a store of each format level, and checks the answers of these stores.
type judge struct {
	truth      truth
	presence   presence
	defendants []*defendant
	transcript transcript
}

// defendant is a store under test, together with the faults that the judge has found in it so far.
type defendant struct {
	verdict
	subject *subject
	twin    *subject // a second store, restored from a snapshot of subject, or nil before the restart; both stores get all later calls
	shown   string   // the store's answer as it was last printed in the transcript
}

const noRestart = -1

// drawRestart returns the index of a random event before which the stores restart. For three of four seeds, it returns noRestart instead.
func drawRestart(seed uint64, events []event) int {
	random := rand.New(rand.NewPCG(seed, 2))
	if random.IntN(4) != 0 {
		return noRestart
	}
	return random.IntN(len(events))
}

// play applies the events, as returned by deliver, to a store of each format level, and returns the verdicts. The stores restart before the event with the
// index restartAt. If out is not nil, play writes a transcript to it.
func play(k kind, events []event, restartAt int, out io.Writer) verdicts {
	j := &judge{truth: truth{kind: k, users: map[int]*user{}}, presence: presence{kind: k}, transcript: transcript{out}}
	for _, level := range []uint32{oldLevel, newLevel} {
		j.defendants = append(j.defendants, &defendant{faults: map[fault]bool{}, subject: newSubject(k, level)})
	}
	for i, e := range events {
		if i == restartAt {
			j.restart(e.now)
		}
		j.follow(e)
	}
	for _, d := range j.defendants {
		j.checkSnapshots(d, events[len(events)-1].now)
	}
	return verdicts{old: j.defendants[0].verdict, new: j.defendants[1].verdict}
}

func (j *judge) follow(e event) {
	j.transcript.event(e)
	switch {
	case e.act != nil:
		j.truth.noteAct(e.act, e.now)
	case e.call != nil:
		j.apply(e.call, e.now)
	case e.sample != noSample:
		j.hearAll(e.sample, e.now)
	}
}

func (j *judge) apply(c *call, now binding.Time) {
	for _, d := range j.defendants {
		d.subject.apply(c, now)
		if d.twin != nil {
			d.twin.apply(c, now)
		}
	}
	j.presence.note(c)
	if c.verb == applyChange {
		j.truth.noteReport(c.lease)
		j.hearAll(afterReport, now)
	}
}

func (j *judge) hearAll(when sample, now binding.Time) {
	for _, d := range j.defendants {
		j.hear(d, when, now)
	}
}

func (j *judge) hear(d *defendant, when sample, now binding.Time) {
	d.answer = d.subject.answer()
	h := hearing{answer: d.answer, subject: d.subject, truth: &j.truth, now: now, isCurrent: j.presence.isCurrent(now)}
	h.findHarm()
	if when != afterReport {
		d.warns = d.subject.warns()
		h.findLasting(d.warns)
	}
	if when == afterLastStep {
		h.findUnsettled()
	}
	for _, f := range h.found {
		d.faults[f] = true
	}
	j.transcript.answer(d, h.found, now)

	// Compare the answers of the store and its restarted twin, but not their warnings. The warnings may differ, because a store need not keep its list of
	// conflicts in the snapshot.
	if d.twin != nil && d.twin.answer() != d.answer {
		j.convict(d, badRestart, fmt.Errorf("the restarted store says: %v", d.twin.answer()), now)
	}
}

func (j *judge) restart(now binding.Time) {
	j.transcript.line(now, "a twin of each store starts from its snapshot")
	for _, d := range j.defendants {
		twin, err := d.subject.restarted()
		j.convict(d, badRestart, err, now)
		d.twin = twin
	}
}

func (j *judge) checkSnapshots(d *defendant, now binding.Time) {
	restored, err := d.subject.restarted()
	if err == nil {
		err = d.subject.compareSnapshots(restored)
	}
	j.convict(d, badSnapshot, err, now)
	if d.twin != nil {
		j.convict(d, badRestart, d.subject.compareSnapshots(d.twin), now)
	}
}

// convict records the fault f for d if err is not nil.
func (j *judge) convict(d *defendant, f fault, err error, now binding.Time) {
	if err != nil {
		d.faults[f] = true
		j.transcript.line(now, "      level %d: FAULT %s: %v", d.subject.level, f, err)
	}
}
