package histories

import (
	"fmt"
	"slices"
)

const (
	stepsPerHistory = 12
	maxTries        = 1000 // limits the attempts to find a step, because a history may reach a state in which no step is possible
)

// history is the log of all that has happened in a world. The agents' calls are in the order in which they were made; deliver adds the delays.
type history struct {
	kind   kind
	log    []event
	mended int // the length of the log after world.mend had ended all outages, splits and clock errors
}

// draw generates the random history for a seed. After the random steps, all outages, splits and clock errors end. If exactly one client then uses the
// address, that client renews its lease.
func draw(seed uint64, k kind, steps []string) history {
	w := newWorld(seed, k, 160, 1000, 1000) // a lease of 160 seconds is short enough to expire during the history
	w.mayGrantTwice = slices.Contains(steps, grantsTwice)
	if slices.Contains(steps, beginsTwice) && len(w.servers) == 2 {
		for i, step := range []string{"cut", "grant", "grant"} {
			w.take(step, w.servers[i%2])
			w.wait(7)
		}
	}
	for done, tries := 0, 0; done < stepsPerHistory && tries < maxTries; tries++ {
		if w.take(pick(w.random, steps), pick(w.random, w.servers)) {
			w.wait(pick(w.random, []int{2, 7, 7, 12, 20}))
			done++
		}
	}
	w.mend()
	mended := len(w.log)
	if len(w.users) == 1 && w.take("renew", w.servers[0]) {
		w.wait(3)
		w.log[len(w.log)-1].sample = afterLastStep
	}
	return history{k, w.log, mended}
}

// take performs the named step at the server s, and notes it in the log. It reports whether the step was possible.
func (w *world) take(step string, s *server) bool {
	before := len(w.log)
	if !w.try(step, s) {
		return false
	}
	w.connect()
	note := fmt.Sprintf("%s at %s: %s", step, agentName(s.number), w.describe(s))
	w.log = slices.Insert(w.log, before, event{now: w.now, note: note})
	return true
}

func (w *world) try(step string, s *server) bool {
	client := w.pickClient(step != "grant")
	switch step {
	case "grant":
		return w.request(s, client)
	case "renew", "move":
		return w.renew(s, client, step == "move")
	case "unicast":
		return w.renewByUnicast(s, client)
	case "release":
		return w.release(s, client)
	case "decline":
		return w.decline(s, client)
	case "wipe":
		return w.wipe(s)
	case "agent":
		return w.toggleAgent(s)
	case "line":
		return w.toggleLine(s)
	case "server":
		w.toggleServer(s)
	case "cut":
		w.isSplit = !w.isSplit
	case "clock":
		w.toggleClock(s)
	case "backup":
		w.backUp()
	case "restore", "lose":
		w.restore([]*server{s}, step == "lose")
	case "restore-both":
		w.restore(w.servers, false)
	case grantsTwice, beginsTwice:
		return false
	default:
		panic("unknown step " + step)
	}
	return true
}

func (w *world) describe(s *server) string {
	return fmt.Sprintf("up %v, agent runs %v, line cut %v, clock %+d, together %v", s.isUp, s.runs, s.isCut, s.offset, w.areTogether)
}

func (w *world) mend() {
	w.record(event{note: "mend all"})
	w.isSplit, w.mayGrantTwice = false, false
	for _, s := range w.servers {
		s.isCut = false
		if s.offset != 0 {
			w.take("clock", s)
		}
		if !s.isUp {
			w.start(s)
		}
		if !s.runs {
			w.startAgent(s)
		}
	}
	w.connect()
	w.wait(12)
}
