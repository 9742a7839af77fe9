package simtest

import (
	"crypto/sha256"
	"maps"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cluster"
)

// This file judges whether a node answers, and what it says of itself. judge.go judges the leases in its answers.

// rememberedStates is for how many entries of the log the hashes of the nodes' states are kept.
const rememberedStates = 4096

// judgeNode convicts a node whose state differs from another's after the same entries, and a node whose readiness is wrong.
func (w *world) judgeNode(n *node) {
	i := slices.Index(w.nodes[:], n)
	routes := w.router.routes.program
	w.router.answered[i].note(n.works() && routes.works() && !n.answers.IsZero() && w.reaches(routes, n.program, leasequeryPort))
	if !n.works() {
		return
	}
	reasons := n.running.Reasons()
	if n.unready.note(len(reasons) > 0 && n.upToDate.covers(time.Now())); n.unready.hasLasted(promptly) {
		w.convict("not ready", "%s is not ready, although it belongs to a working majority: %v", n.name, reasons)
	}
	if len(reasons) > 0 {
		return
	}
	if n.alone.hasLasted(maxStaleness) {
		w.convict("false green", "%s is ready, although it has reached no other node for %v", n.name, ago(n.alone.since))
	}
	if n.isNew && slices.ContainsFunc(n.running.Members(), func(m cluster.Member) bool { return m.ID == n.running.ID() && m.Voter }) {
		if n.isNew = false; n.hasSnapshot() {
			w.countEvent(snapshotSent)
		}
	}
	v := n.running.StaleView()
	defer v.Release()
	snapshot := sha256.New() // View.Hash leaves out what negative answers depend on
	if _, err := v.WriteTo(snapshot); err != nil {
		return
	}
	index, hash := v.Index(), [sha256.Size]byte(snapshot.Sum(nil))
	if other, ok := w.states[index]; ok {
		if w.count("states compared"); other != hash {
			w.convict("divergence", "after entry %d, the state of %s differs from that of another node", index, n.name)
		}
	}
	if w.states[index] = hash; len(w.states) > 2*rememberedStates {
		maps.DeleteFunc(w.states, func(old uint64, _ [32]byte) bool { return old+rememberedStates < index })
	}
	n.baseTime, n.lastSeen = v.Clock().BaseTime(), time.Now()
}

// judgeRefusal convicts a node that goes on giving routers nothing, or that gives a complete answer which it cannot have.
func (w *world) judgeRefusal(a *answer) {
	n := a.node
	if a.isCurrent() {
		if n.lastComplete = a.asked; n.alone.covers(a.asked.Add(-maxStaleness)) {
			w.convict("false green", "%s gives a complete answer, although it has reached no other node for %v", n.name, ago(n.alone.since))
		}
	}
	if a.ending != none {
		if n.refuses = (time.Time{}); n.answers.IsZero() {
			n.answers = time.Now()
		}
		return
	}
	n.answers = time.Time{}
	switch e := w.excuseRefusal(n); {
	case e != "":
		n.refuses = time.Time{}
		w.countExcuse(e)
	case n.refuses.IsZero():
		n.refuses = time.Now()
	case a.asked.Sub(n.refuses) > longestRefusal:
		w.convict("refusal", "%s has given routers nothing for %v: %v", n.name, ago(n.refuses), a.err)
	}
}

// judgeIncomplete convicts a node that gives partial answers, or keeps silent, without a reason. One such answer may have met a resync or a
// release that is on its way, so it takes several in a row.
func (w *world) judgeIncomplete(a *answer) {
	const often = 3
	n, kind := a.node, a.kind()
	if a.ending == complete {
		delete(n.incomplete, kind)
		return
	}
	if e := w.excuseIncomplete(a); e != "" {
		delete(n.incomplete, kind)
		w.countExcuse(e)
		return
	}
	w.count(kind + " incomplete without a reason")
	n.incomplete[kind] = append(n.incomplete[kind], time.Now())
	if all := n.incomplete[kind]; len(all) >= often && a.asked.Sub(all[0]) > promptly {
		w.convict("incomplete", "%s has given no complete answer (%s) for %v, without a reason: %v %v", n.name, kind, ago(all[0]), a.only, a.err)
	}
}

// judgeSilence judges that a node, which answers over TCP, has kept silent over UDP about a lease that it has. One such query may have met an
// election.
func (w *world) judgeSilence(a *answer, l *lease) {
	const often = 4
	if a.node.isTooSlowForUDP() { // judgeIncomplete has counted the excuse
		return
	}
	silences := &a.node.silences[slices.Index(w.pairs[:], a.pair)]
	*silences = append(slices.DeleteFunc(*silences, func(t time.Time) bool { return time.Since(t) > time.Minute }), time.Now())
	if len(*silences) >= often && time.Since(w.nodeTrouble) > time.Minute+longestRefusal {
		w.convictUnless(w.excuseRefusal(a.node), "silence", "%s has kept silent over UDP %d times in a minute, last about %v", a.node.name, often, l)
	}
}

// judgeGuest convicts a node that does not obey the last change of the policy.
func (w *world) judgeGuest(a *answer) {
	g := &w.guest
	if !g.settled.covers(a.asked) || !a.node.upToDate.covers(a.asked) {
		return
	}
	if w.count("queries of the guest"); g.mayAsk != (a.ending != none) {
		w.convict("policy", "the guest gets %v, although the policy has said for %v: may ask: %v", a, ago(g.settled.since), g.mayAsk)
	}
}
