package histories

import (
	"fmt"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
)

// follow runs a script in a new world, and returns the log. The seed decides the random choices of the model. The function panics if a step is not
// possible.
//
// Commas separate the steps. A step is a word and a server, perhaps with a client and its port: "grant a12" lets server a grant the address to client 1 at
// port 2.
func follow(seed uint64, k kind, script string) []event {
	w := newWorld(seed, k, 1000)
	for step := range strings.SplitSeq(script, ", ") {
		w.record(event{note: step})
		word, args, _ := strings.Cut(step, " ")
		if !w.obey(word, args) {
			panic(fmt.Sprintf("%v: the step %q is not possible", k, step))
		}
		w.wait(7)
	}
	return w.log
}

func (w *world) obey(word, args string) bool {
	if word == "wait" {
		return true
	}
	s := w.servers[args[0]-'a']
	digit := func(i int) int { return int(args[i] - '0') }
	switch word {
	case "grant":
		w.grant(s, digit(1), digit(2))
	case "release":
		return w.release(s, digit(1))
	case "unicast":
		return w.renewByUnicast(s, digit(1))
	case "named-decline": // the report of this decline names the client; with the step "decline", Kea erases the client
		w.giveBack(s, s.has, binding.Declined)
	case "behind": // the server's clock jumps back, and its agent does not notice the jump
		s.offset = -600
	case "maintenance":
		w.record(event{call: &call{verb: beginMaintenance, server: s.number}})
	default:
		defer w.connect()
		return w.try(word, s)
	}
	return true
}
