package simtest

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// outputMark begins each line of a script that a command has printed.
const outputMark = "> "

// settings are what the lines `set NAME VALUE` of a script say.
type settings struct {
	seed      uint64        // of the customers and the relays
	customers int           // in each family
	lifetime  time.Duration // of all leases
	cleanup   time.Duration // how often a server writes its lease file anew
	latency   time.Duration
	askEvery  time.Duration // how often a relay asks each node, on average
	turnover  time.Duration // how often a link and a relay come, and another goes; 0: never
	ipv4      string        // the DHCPv4 servers: dhcpd, kea or dnsmasq
	servers   int           // of each family: 1 or 2
	noControl bool          // the agents read only Kea's files
	noState   bool          // `leasehold routes` has no state file
	level     uint32        // the highest format level of a node until its upgrade; 0: the newest
	node      []string      // key=value, for every node

	maxIsolation time.Duration // follows from node
}

func (s *settings) set(name, value string) (err error) {
	durations := map[string]*time.Duration{"lifetime": &s.lifetime, "cleanup": &s.cleanup, "latency": &s.latency, "ask-every": &s.askEvery, "turnover": &s.turnover}
	switch d := durations[name]; {
	case d != nil:
		*d, err = time.ParseDuration(value)
	case name == "seed":
		s.seed, err = strconv.ParseUint(value, 10, 64)
	case name == "customers":
		s.customers, err = strconv.Atoi(value)
	case name == "level":
		var level uint64
		level, err = strconv.ParseUint(value, 10, 32)
		s.level = uint32(level)
	case name == "ipv4" && (value == "dhcpd" || value == "kea" || value == "dnsmasq"):
		s.ipv4 = value
	case name == "servers" && (value == "1" || value == "2"):
		s.servers, err = strconv.Atoi(value)
	case name == "control" && value == "no":
		s.noControl = true
	case name == "state-file" && value == "no":
		s.noState = true
	case name == "node":
		s.node = append(s.node, value)
		if text, is := strings.CutPrefix(value, "read.max_isolation="); is {
			s.maxIsolation, err = time.ParseDuration(text)
		}
	default:
		err = fmt.Errorf("unknown setting %s %s", name, value)
	}
	return err
}

// Result is what a run has shown.
type Result struct {
	Transcript string         // the script, with the output that its commands have printed
	Faults     []string       // the first broken promise of each kind
	Counts     map[string]int // how often each kind of answer, excuse and fault has occurred
	Simulated  time.Duration
}

// Run plays a script in a bubble of its own, while the judges watch. It ends early at the first command after a broken promise. README.md
// describes the commands.
func Run(t *testing.T, script string) (r Result) {
	t.Helper()
	s := settings{servers: 2, customers: 20, lifetime: 4 * time.Minute, cleanup: time.Hour, latency: time.Millisecond, askEvery: 3 * time.Second, ipv4: "dhcpd", maxIsolation: 24 * time.Hour}
	for line := range strings.Lines(script) {
		if words := strings.Fields(line); len(words) == 3 && words[0] == "set" {
			if err := s.set(words[1], words[2]); err != nil {
				t.Fatalf("%q: %v", line, err)
			}
		}
	}
	dir, err := os.MkdirTemp("/dev/shm", "simtest") // in memory, so that no write waits for a real disk
	if err != nil {
		dir = t.TempDir()
	}
	defer os.RemoveAll(dir)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC))) // a bubble begins at DHCPv6's time 0
		w := newWorld(t, s, dir)
		defer w.close()
		w.begin()
		r.Transcript = w.play(script)
		w.with(func() {
			r.Faults, r.Counts, r.Simulated = slices.Sorted(maps.Values(w.verdict.faults)), maps.Clone(w.verdict.counts), time.Since(w.began)
		})
	})
	return r
}

// begin starts everything, and returns when all customers have their leases, node1 leads, and the judges watch.
func (w *world) begin() {
	for _, name := range []string{"node1", "node2", "node3", "dhcp1", "dhcp2", "agent1", "agent2"} {
		pause(w.ctx, time.Duration(w.random.Int64N(int64(time.Second))))
		if p := w.programs[name]; p != nil {
			w.start(p)
		}
	}
	w.running.Go(w.live)
	pause(w.ctx, 15*time.Second)
	w.changeCustomers("join", w.settings.customers)
	if err := w.transferLeadership(w.nodes[0]); err != nil {
		w.with(func() { w.convict("start", "a new cluster does not work: %v", err) })
	}
	w.start(w.router.routes.program)
	w.start(w.router.subscriber.program)
	pause(w.ctx, 5*time.Second)
	w.with(w.pairs[1].renewAll) // the first lease of a dhcpd pair is short
	w.running.Go(w.watch)
	for i, n := range w.nodes {
		w.with(func() { n.lastComplete = time.Now() })
		w.running.Go(func() { w.askForever(n, rand.New(rand.NewPCG(w.settings.seed, uint64(i+1)))) })
	}
	if w.settings.turnover > 0 {
		w.running.Go(w.turnOver)
	}
	pause(w.ctx, 10*time.Second)
}

// play runs the commands of a script, and returns its transcript.
func (w *world) play(script string) string {
	var transcript strings.Builder
	for line := range strings.Lines(script) {
		if strings.HasPrefix(line, outputMark) {
			continue
		}
		transcript.WriteString(line)
		command, _, _ := strings.Cut(line, "#")
		words := strings.Fields(command)
		if len(words) == 0 || words[0] == "set" {
			continue
		}
		w.log.Info("script", "command", strings.TrimSpace(command))
		output, err := w.runCommand(words[0], words[1:])
		if err != nil {
			w.t.Fatalf("%q: %v", line, err)
		}
		for _, text := range output {
			transcript.WriteString(outputMark + cmp.Or(text, "nothing") + "\n")
		}
		if w.hasFailed() {
			break
		}
	}
	return transcript.String()
}

func (w *world) hasFailed() (failed bool) {
	w.with(func() { failed = len(w.verdict.faults) > 0 })
	return failed
}
