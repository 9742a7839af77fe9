package simtest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/fsm"
)

// fault is one thing that goes wrong for a while.
type fault struct {
	needs      []string // no other fault may use these meanwhile
	begin, end []string // commands
}

// drawing draws the faults of one script.
type drawing struct {
	*rand.Rand
	lifetime time.Duration // of leases
	sites    [2][]string   // the machines of each
}

func pick[T any](d drawing, from ...T) T { return from[d.IntN(len(from))] }

func (d drawing) node() string { return fmt.Sprint("node", 1+d.IntN(3)) }

// nodes returns all nodes, in any order.
func (d drawing) nodes() []string {
	nodes := []string{"node1", "node2", "node3"}
	d.Shuffle(3, func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

// server returns the names of a DHCP server's machine and of its programs.
func (d drawing) server() (machine, agent, dhcp string) {
	i := pick(d, "1", "2")
	return "server" + i, "agent" + i, "dhcp" + i
}

func (d drawing) clockError() string {
	return pick(d, "-", "") + pick(d, "4s", "25s", "90s", "10m", "24h")
}

// line returns the two ends of a line that may fail.
func (d drawing) line() string {
	nodes := d.nodes()
	server, _, _ := d.server()
	sites := strings.Join(d.sites[0], ",") + " " + strings.Join(d.sites[1], ",")
	ends := strings.Fields(pick(d, sites, sites, nodes[0]+" "+nodes[1], nodes[0]+" "+nodes[1]+","+nodes[2], server+" node1,node2,node3",
		"server1,server2 node1,node2,node3", "server1 server2", "router "+nodes[0]+","+nodes[1]))
	first := d.IntN(2)
	return ends[first] + " " + ends[1-first]
}

func simple(begin, end string, things ...string) fault {
	list := strings.Join(things, " ")
	return fault{things, []string{begin + " " + list}, []string{end + " " + list}}
}

func cutOf(line string) fault {
	return fault{[]string{line}, []string{"cut " + line}, []string{"mend " + line}}
}

// faultKinds returns how each kind of fault is drawn, by its name.
func faultKinds() map[string]func(drawing) fault {
	return map[string]func(drawing) fault{
		"node": func(d drawing) fault { return simple(pick(d, "kill", "kill", "stop"), "start", d.node()) },
		"quorum": func(d drawing) fault {
			return simple("kill", "start", pick(d, []string{"node1", "node2"}, []string{"node2", "node3"}, []string{"node1", "node2", "node3"})...)
		},
		"long-outage": func(d drawing) fault { // leases run out meanwhile, unless they are long
			n := d.nodes()
			f := pick(d, cutOf("router node1,node2,node3"), cutOf("server1,server2 node1,node2,node3"),
				fault{n, []string{"kill node1 node2 node3", "wait 20s", "start " + n[0]}, []string{"start " + n[1] + " " + n[2]}})
			f.begin = append(f.begin, fmt.Sprint("wait ", min(d.lifetime*3/4, 3*time.Minute)))
			return f
		},
		"lone-server": func(d drawing) fault { // it renews leases that nobody else hears of
			f := pick(d, cutOf("server1 server2,node1,node2,node3"), cutOf("server2 server1,node1,node2,node3"))
			f.begin = append(f.begin, fmt.Sprint("wait ", min(d.lifetime, 2*time.Minute)))
			return f
		},
		"stale-node": func(d drawing) fault { // the router knows more than the only node that it reaches
			n := d.nodes()
			f, later := cutOf(n[0]+" "+n[1]+","+n[2]), cutOf("router "+n[1]+","+n[2])
			return fault{append(f.needs, later.needs[0], "router"), []string{f.begin[0], "wait 50s", later.begin[0], "stop routes", "start routes", "wait 20s"}, append(f.end, later.end...)}
		},
		"lone-router": func(d drawing) fault { // it has only its state file
			f := cutOf("router node1,node2,node3")
			f.needs, f.begin = append(f.needs, "router"), append(f.begin, "power-off router", "wait 1m", "power-on router", "wait 5s")
			return f
		},
		"unread-loss": func(d drawing) fault {
			return fault{[]string{"server1", "server2"}, []string{"stop agent1 agent2", "customers join 3"},
				[]string{"kill dhcp1 dhcp2", "lose dhcp1", "lose dhcp2", "wait 10s", "start dhcp1 dhcp2 agent1 agent2"}}
		},
		"handed-on": func(d drawing) fault { // only one server's agent sees the changes, and then only the other server's agent runs
			_, first, dhcp := d.server()
			second := map[string]string{"agent1": "agent2", "agent2": "agent1"}[first]
			return fault{[]string{"server1", "server2"},
				[]string{"stop " + pick(d, first, dhcp+" "+first), "wait 30s", "customers move 3", "customers hand-over 3", "wait 10s", "stop " + second, "start " + first},
				[]string{"start " + dhcp + " " + second}}
		},
		"comeback": func(d drawing) fault {
			return fault{begin: []string{"customers release 3"}, end: []string{"customers return 3"}}
		},
		"decline": func(d drawing) fault { return fault{begin: []string{"customers decline 2"}} },
		"unicast": func(d drawing) fault {
			return fault{[]string{"renewals"}, []string{"customers unicast"}, []string{"customers relayed"}}
		},
		"split": func(d drawing) fault { // the servers are cut off from each other, and one gives out addresses that the other has already given
			f := cutOf("server1 server2")
			f.begin = append(f.begin, "wait 25s", "customers join 4", "customers double 2")
			return f
		},
		"emptied": func(d drawing) fault { // both servers lose their leases, and then give out addresses that are still in use
			return fault{[]string{"server1", "server2"}, []string{"kill dhcp1 dhcp2", "lose dhcp1", "lose dhcp2", "start dhcp1 dhcp2", "wait 25s", "customers double 3"}, nil}
		},
		"freeze": func(d drawing) fault { return simple("freeze", "thaw", d.node()) },
		"power": func(d drawing) fault {
			server, _, _ := d.server()
			return simple("power-off", "power-on", pick(d, d.node(), server, server))
		},
		"site": func(d drawing) fault { return simple("power-off", "power-on", d.sites[d.IntN(2)]...) },
		"cut":  func(d drawing) fault { return cutOf(d.line()) },
		"half-line": func(d drawing) fault {
			return cutOf(d.line() + pick(d, " one-way", " large", " large", " port 5470", " port 5471", " port 5472"))
		},
		"disk": func(d drawing) fault {
			n := d.node()
			state, end := pick(d, "50ms", "400ms", "hung", "full"), []string{"disk " + n + " ok"}
			if state == "full" {
				end = append(end, "stop "+n, "start "+n)
			}
			return fault{[]string{n, n + "'s disk"}, []string{"disk " + n + " " + state}, end}
		},
		"slow-array": func(d drawing) (f fault) { // all disks are slow, and the nodes may start on them
			f.needs = []string{"node1's disk", "node2's disk", "node3's disk"}
			sync := pick(d, "30ms", "150ms", "300ms", "500ms")
			for _, n := range d.nodes() {
				f.begin, f.end = append(f.begin, "disk "+n+" "+sync), append(f.end, "disk "+n+" ok")
			}
			if d.IntN(2) == 0 {
				f.needs = append(f.needs, d.nodes()...)
				f.begin = append(f.begin, "kill node1 node2 node3", "wait 20s", "start node1 node2 node3")
			}
			return f
		},
		"pause": func(d drawing) fault {
			n := d.node()
			return fault{needs: []string{n}, begin: []string{"freeze " + n, "wait " + pick(d, "300ms", "1s", "4s", "14s"), "thaw " + n}}
		},
		"agent": func(d drawing) fault {
			server, agent, _ := d.server()
			f := pick(d, simple("kill", "start", agent), simple("stop", "start", agent), simple("freeze", "thaw", agent), simple("kill", "start", "agent1", "agent2"))
			if f.needs = []string{server}; strings.Count(f.begin[0], "agent") > 1 {
				f.needs = []string{"server1", "server2"}
			}
			return f
		},
		"dhcp": func(d drawing) fault {
			server, _, dhcp := d.server()
			return fault{[]string{server}, pick(d, []string{"kill " + dhcp}, []string{"kill " + dhcp}, []string{"kill " + dhcp, "lose " + dhcp}), []string{"start " + dhcp}}
		},
		"reload": func(d drawing) fault {
			return fault{begin: []string{"reload " + pick(d, "agent1", "agent2", "agent1 agent2")}}
		},
		"policy": func(d drawing) fault { return fault{begin: []string{"policy"}} },
		"forget": func(d drawing) fault { return fault{begin: []string{"forget"}} },
		"router": func(d drawing) fault { return simple("power-off", "power-on", "router") },
		"routes": func(d drawing) fault {
			return fault{[]string{"router"}, []string{pick(d, "stop", "kill") + " routes"}, []string{"start routes"}}
		},
		"flap": func(d drawing) fault {
			return fault{needs: []string{"router"}, begin: []string{pick(d, "flap", "down-up")}}
		},
		"replace": func(d drawing) fault {
			n := d.node()
			return fault{[]string{n}, []string{"kill " + n}, []string{pick(d, "empty ", "remove ") + n, "start " + n}}
		},
		"recover": func(d drawing) fault {
			nodes := d.nodes()
			survivor, lost := nodes[0], nodes[1]+" "+nodes[2]
			return fault{nodes, []string{"kill " + lost}, []string{"stop " + survivor, "recover " + survivor, "start " + survivor, "wait 20s", "start " + lost}}
		},
		"restore": func(d drawing) fault {
			server, agent, dhcp := d.server()
			programs := pick(d, dhcp, dhcp+" "+agent)
			return fault{[]string{server}, []string{"backup " + dhcp}, []string{"stop " + programs, "restore " + dhcp, "wait 5s", "start " + programs}}
		},
		"restore-both": func(d drawing) fault {
			programs := pick(d, "dhcp1 dhcp2", "dhcp1 dhcp2 agent1 agent2")
			return fault{[]string{"server1", "server2"}, []string{"backup dhcp1", "backup dhcp2"},
				[]string{"stop " + programs, "restore dhcp1", "restore dhcp2", "wait 5s", "start " + programs}}
		},
		"wipe": func(d drawing) fault { return fault{begin: []string{"wipe dhcp2"}} },
		"maintenance": func(d drawing) fault {
			server, agent, dhcp := d.server()
			return fault{[]string{server}, []string{"stop " + dhcp + " " + agent, "maintenance " + dhcp}, []string{"start " + agent, "wait 5s", "start " + dhcp}}
		},
		"night-work": func(d drawing) fault { // all servers are in maintenance, and the nodes are restarted meanwhile
			return fault{[]string{"server1", "server2", "node1", "node2"},
				[]string{"stop dhcp1 dhcp2 agent1 agent2", "maintenance dhcp1", "maintenance dhcp2", "kill node1 node2", "wait 3m", "start node1 node2"},
				[]string{"start agent1 agent2 dhcp1 dhcp2"}}
		},
		"node-clock": func(d drawing) fault {
			n := d.node()
			return fault{[]string{n + "'s clock"}, []string{"clock " + n + " " + d.clockError()}, []string{"clock " + n + " 0s"}}
		},
		"server-clock": func(d drawing) fault {
			server, _, _ := d.server()
			return fault{[]string{server + "'s clock"}, []string{"clock " + server + " " + d.clockError()}, []string{"clock " + server + " 0s", "wait 10s", "cure"}}
		},
		"boot-clock": func(d drawing) fault {
			server, _, _ := d.server()
			return fault{[]string{server, server + "'s clock"}, []string{"power-off " + server},
				[]string{"clock " + server + " " + d.clockError(), "power-on " + server, "wait " + pick(d, "5s", "40s"), "clock " + server + " 0s", "wait 10s", "cure"}}
		},
	}
}

// step is commands that begin at a time.
type step struct {
	at       time.Duration
	commands []string
}

// Draw returns the script of a seed: faults for the given time, and then a calm. It leaves out the named kinds of fault.
func Draw(seed uint64, length time.Duration, without ...string) string {
	d := drawing{Rand: rand.New(rand.NewPCG(seed, 0))}
	d.sites = pick(d, [2][]string{{"node1", "server1", "router"}, {"node2", "node3", "server2"}}, [2][]string{{"node1", "node2", "server1"}, {"node3", "server2", "router"}})
	d.lifetime = pick(d, 90*time.Second, 90*time.Second, 4*time.Minute, 10*time.Minute)
	script := []string{fmt.Sprint("set seed ", seed), "set ipv4 " + pick(d, "dhcpd", "kea"), "set latency " + pick(d, "100us", "1ms", "5ms", "15ms"),
		"set customers " + pick(d, "4", "15", "30", "30", "100"), fmt.Sprint("set lifetime ", d.lifetime), "set cleanup " + pick(d, "20s", "90s", "5m", "1h")}
	if entries := pick(d, 0, 64, 256, 1024); entries > 0 {
		script = append(script, fmt.Sprint("set node raft.snapshot_threshold=", entries), fmt.Sprint("set node raft.trailing_logs=", entries/2))
	}
	if d.IntN(4) == 0 {
		script = append(script, "set state-file no")
	}
	steps := d.drawFaults(length, without)
	if d.IntN(5) == 0 {
		script = append(script, fmt.Sprint("set level ", fsm.MaxLevel-1))
		for i := range steps { // an old level has the faults that the next one mends, so the upgrade comes first
			steps[i].at += time.Minute
		}
		steps = append(steps, step{10 * time.Second, []string{"upgrade node2", "wait 5s", "upgrade node1", "wait 5s", "upgrade node3"}})
	}
	slices.SortStableFunc(steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
	script = append(script, "customers churn")
	var now time.Duration
	for _, s := range steps {
		if s.at > now {
			script, now = append(script, fmt.Sprint("wait ", s.at-now)), s.at
		}
		script = append(script, s.commands...)
	}
	return strings.Join(append(script, "calm\n"), "\n")
}

// drawFaults returns faults that overlap. Each script has only a few kinds, so that these meet each other often.
func (d drawing) drawFaults(length time.Duration, without []string) (steps []step) {
	all := faultKinds()
	var kinds []string
	for name := range all {
		if !slices.Contains(without, name) {
			kinds = append(kinds, name)
		}
	}
	slices.Sort(kinds)
	d.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	kinds = kinds[:min(len(kinds), 3+d.IntN(6))]
	long := []string{"long-outage", "lone-server", "stale-node", "lone-router"}
	if kind := pick(d, long...); d.IntN(2) == 0 && !slices.Contains(without, kind) { // they are what the product is for
		kinds = append(kinds, kind)
	}
	upTo := func(most time.Duration) time.Duration {
		return time.Duration(1+d.Int64N(int64(most/time.Second))) * time.Second
	}
	gap, busyUntil := pick(d, 30*time.Second, time.Minute, 2*time.Minute), map[string]time.Duration{}
	for at := upTo(gap); at < length; at += upTo(gap) {
		kind := pick(d, kinds...)
		f := all[kind](d)
		if slices.ContainsFunc(f.needs, func(thing string) bool { return busyUntil[thing] >= at }) {
			continue
		}
		end := min(at+upTo(pick(d, 5*time.Second, time.Minute, 3*time.Minute, 6*time.Minute)), length)
		if slices.Contains(long, kind) && len(kinds) > 2 { // once is enough
			kinds = slices.DeleteFunc(kinds, func(k string) bool { return k == kind })
		}
		for _, thing := range f.needs {
			busyUntil[thing] = end
		}
		steps = append(steps, step{at, append([]string{"fault " + kind}, f.begin...)}, step{end, f.end})
	}
	return steps
}
