package simtest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

var errUsage = errors.New("unknown command, or wrong arguments: see README.md")

// runCommand runs one command of a script, and returns the lines that it prints.
func (w *world) runCommand(name string, args []string) (output []string, err error) {
	onPrograms := map[string]func(*program){
		"start": w.start, "stop": w.stop, "kill": w.kill, "reload": w.reload,
		"freeze": func(p *program) { w.freeze(p, true) }, "thaw": func(p *program) { w.freeze(p, false) },
	}
	onServers := map[string]func(*server){"wipe": (*server).wipe, "lose": (*server).lose, "backup": (*server).backUp, "restore": (*server).restore,
		"block-file": (*server).blockFile, "edit-file": (*server).editFile, "clean-up": (*server).cleanUp}
	var except []string
	if i := slices.Index(args, "except"); name == "doctor" && i >= 0 {
		args, except = args[:i], args[i+1:]
	}
	nodes, errNodes := w.findNodes(args)
	switch {
	case onPrograms[name] != nil:
		return nil, forEach(w.programs, args, onPrograms[name])
	case name == "power-off" || name == "power-on":
		return nil, forEach(w.computers, args, func(c *computer) { w.setPower(c, name == "power-on") })
	case name == "cut" || name == "mend":
		return nil, w.changeCut(name == "cut", args)
	case onServers[name] != nil && len(args) == 1:
		return nil, w.forServers(args[0], onServers[name])
	case name == "maintenance" && len(args) == 1:
		return w.beginMaintenance(args[0])
	case name == "wait" && len(args) == 1:
		return nil, w.wait(args[0])
	case name == "clock" && len(args) == 2:
		return nil, w.setClocks(args[0], args[1])
	case name == "disk" && len(args) == 2:
		return nil, w.changeDisk(args[0], args[1])
	case name == "customers":
		return nil, w.commandCustomers(args)
	case name == "fault" && len(args) == 1:
		w.with(func() { w.countEvent(args[0]) })
		return nil, nil
	case name == "policy":
		return outcome(w.changePolicy()), nil
	case name == "forget":
		return outcome(w.forgetMissing()), nil
	case name == "flap", name == "down-up":
		w.flap(name == "flap")
		return nil, nil
	case name == "cure":
		w.cureTerminated()
		return nil, nil
	case name == "calm":
		w.calm()
		return nil, nil
	case name == "router":
		return w.showRouter(), nil
	case name == "measure":
		return w.measure(), nil
	case errNodes != nil:
		return nil, errNodes
	case name == "ask":
		return w.showAnswers(nodes), nil
	case name == "doctor" && len(nodes) == 1:
		return w.showFindings(nodes[0], except), nil
	case name == "lead" && len(nodes) == 1:
		return outcome(w.transferLeadership(nodes[0])), nil
	case (name == "empty" || name == "remove") && len(nodes) == 1:
		return outcome(w.replaceNode(nodes[0], name == "remove")), nil
	case name == "recover" && len(nodes) == 1:
		return outcome(w.recoverCluster(nodes[0])), nil
	case name == "level" && len(nodes) == 1:
		return w.showLevel(nodes[0]), nil
	case name == "upgrade":
		for _, n := range nodes {
			w.stop(n.program)
			n.maxLevel = 0
			w.start(n.program)
		}
		return nil, nil
	}
	return nil, errUsage
}

// outcome prints that an operator's command has failed. The reason is left out, because it differs from run to run.
func outcome(err error) []string {
	if err != nil {
		return []string{"failed"}
	}
	return nil
}

// forEach calls f for each of the named things.
func forEach[T any](all map[string]*T, names []string, f func(*T)) error {
	for _, name := range names {
		if all[name] == nil {
			return fmt.Errorf("%s is none of %v", name, slices.Sorted(maps.Keys(all)))
		}
		f(all[name])
	}
	return nil
}

// findNodes returns the named nodes, or all if there is no name.
func (w *world) findNodes(names []string) (nodes []*node, err error) {
	if len(names) == 0 {
		return w.nodes[:], nil
	}
	all := map[string]*node{}
	for _, n := range w.nodes {
		all[n.name] = n
	}
	err = forEach(all, names, func(n *node) { nodes = append(nodes, n) })
	return nodes, err
}

// forServers calls f for the server of each family that belongs to the program dhcp1 or dhcp2.
func (w *world) forServers(name string, f func(*server)) error {
	i := slices.Index([]string{"dhcp1", "dhcp2"}, name)
	if i < 0 || i >= len(w.agents) {
		return errUsage
	}
	w.with(func() {
		for _, p := range w.pairs {
			f(p.servers[i])
		}
	})
	return nil
}

// wait lets time pass, but not for long after a promise was broken.
func (w *world) wait(text string) error {
	d, err := time.ParseDuration(text)
	for end := time.Now().Add(d); time.Now().Before(end) && !w.hasFailed(); {
		pause(w.ctx, min(time.Until(end), time.Minute))
	}
	return err
}

// changeCut takes the arguments MACHINES MACHINES [one-way | large | port NUMBER].
func (w *world) changeCut(begins bool, args []string) error {
	if len(args) < 2 {
		return errUsage
	}
	c, kind := &cut{firstLoss: map[*machine]time.Time{}}, strings.Join(args[2:], " ")
	err := errors.Join(
		forEach(w.computers, strings.Split(args[0], ","), func(m *computer) { c.from = append(c.from, m.machine) }),
		forEach(w.computers, strings.Split(args[1], ","), func(m *computer) { c.to = append(c.to, m.machine) }))
	c.oneWay, c.largeOnly = kind == "one-way", kind == "large"
	if _, unknown := fmt.Sscanf(kind, "port %d", &c.port); unknown != nil && kind != "" && !c.oneWay && !c.largeOnly {
		return errUsage
	}
	name := strings.Join(args, " ")
	if !begins && w.network.cuts[name] == nil {
		return errors.New("there is no such cut")
	}
	toNotice := failover
	if kind != "" && begins {
		toNotice = halfLineFailover
	}
	w.with(func() {
		for _, a := range c.from {
			for _, b := range c.to {
				if c.port != gossipPort {
					w.disturbLine(a, b, toNotice)
					w.disturbLine(b, a, toNotice)
				}
			}
		}
		w.network.change(func() {
			if delete(w.network.cuts, name); begins {
				w.network.cuts[name] = c
			}
		})
		w.noteHealth()
	})
	return err
}

func (w *world) setClocks(machines, text string) error {
	offset, err := time.ParseDuration(text)
	return errors.Join(err, forEach(w.computers, strings.Split(machines, ","), func(c *computer) {
		c.offset.Store(int64(offset))
		w.with(func() {
			c.clockSet = time.Now()
			for _, p := range w.pairs {
				p.noteClocks()
				p.noteGivenUp(p.leases...) // a server drops what has run out by its new clock
			}
		})
	}))
}

// changeDisk takes ok, hung, full, or the time that a sync takes at most.
func (w *world) changeDisk(name, state string) error {
	nodes, err := w.findNodes([]string{name})
	if err != nil {
		return err
	}
	d, named := map[string]disk{"ok": {delay: wellDisk}, "hung": {hung: true}, "full": {full: true}}[state]
	if !named {
		d.delay, err = time.ParseDuration(state)
	}
	w.setDisk(nodes[0], d)
	return err
}

// commandCustomers runs the script command `customers`. Its arguments are `churn`, `rest`, `unicast`, `relayed`, or the name of a change followed by the
// number of customers.
func (w *world) commandCustomers(args []string) error {
	if len(args) == 1 && (args[0] == "churn" || args[0] == "rest") {
		w.with(func() { w.churn = args[0] == "churn" })
		return nil
	}
	if len(args) == 1 && (args[0] == "unicast" || args[0] == "relayed") {
		w.with(func() { w.unicast = args[0] == "unicast" })
		return nil
	}
	if len(args) != 2 || w.pairs[0].customerChanges()[args[0]] == nil {
		return errUsage
	}
	count, err := strconv.Atoi(args[1])
	w.changeCustomers(args[0], count)
	return err
}

// changeCustomers makes the same change for count customers of each family.
func (w *world) changeCustomers(change string, count int) {
	w.with(func() {
		for _, p := range w.pairs {
			for range count {
				p.customerChanges()[change]()
			}
		}
	})
}
