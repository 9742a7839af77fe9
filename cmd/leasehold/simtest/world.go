package simtest

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/host"
)

// The ports of a node, and the one at which a pair of DHCP servers talks.
const (
	ipv4Port       = 67
	leasequeryPort = 547
	grpcPort       = 5470
	raftPort       = 5471
	gossipPort     = 5472
	httpPort       = 5473
	pairPort       = 8000
)

// world is everything of one run.
type world struct {
	t        *testing.T
	settings settings
	began    time.Time
	dir      string
	log      *slog.Logger
	network  *network
	ctx      context.Context // ends with the run
	end      context.CancelFunc
	running  sync.WaitGroup

	computers map[string]*computer
	programs  map[string]*program
	nodes     [3]*node
	agents    []*client
	router    *router
	operator  *process
	samples   []sample

	mu         sync.Mutex // guards the model and the judges; it is never held across a wait
	random     *rand.Rand
	pairs      [2]*pair // DHCPv6, then DHCPv4
	links      []*link
	lastClient int  // clients are numbered from 1
	churn      bool // whether customers come, move and go by themselves
	unicast    bool // DHCPv4 clients renew at their server, without a relay
	guest      guest
	verdict    verdict

	unwatched     spell               // the current period in which no agent can reach any node
	majorities    [3]spell            // by the node that is left out: the other two are well, and reach each other
	electing      time.Time           // until then the nodes may be replacing their leader
	nodeTrouble   time.Time           // when the line, disk or power supply of a node last changed, or it was frozen or thawed
	jumped        time.Time           // the same as allDown, if cluster time may have jumped then
	mayMissOutage bool                // a node's clock was wrong when all nodes were last down
	mayLag        bool                // the same for the outage before
	allDown       time.Time           // when no node ran for the last time
	recovered     time.Time           // when the cluster was last recovered
	states        map[uint64][32]byte // the hashes of the nodes' states, by the index of their newest entries
}

// computer is a machine with its programs and its clock.
type computer struct {
	*machine
	programs []*program // in the order in which they start
	booted   time.Time
	clockSet time.Time    // when its clock was last set; guarded by world.mu
	offset   atomic.Int64 // how far the wall clock is ahead of the true time, in nanoseconds
}

func (c *computer) clockOffset() time.Duration { return time.Duration(c.offset.Load()) }
func (c *computer) now() time.Time             { return time.Now().Add(c.clockOffset()) }

// program is something that commands start, stop, kill and freeze.
type program struct {
	name     string
	computer *computer
	// open prepares a run of the program. The result runs it until ctx ends.
	open   func(*process) func(ctx context.Context) error
	hangup chan os.Signal
	killed func() // is called after a kill; may be nil

	// Guarded by world.mu:
	process  *process // nil: it does not run
	cancel   context.CancelFunc
	done     chan struct{}
	started  time.Time
	hindered bool      // it is frozen or stopping
	since    time.Time // when it last started, or stopped being hindered
}

// worksSince reports whether the program has run without a break since t.
func (p *program) worksSince(t time.Time) bool {
	return p.process != nil && !p.hindered && !p.since.After(t)
}

func newWorld(t *testing.T, s settings, dir string) *world {
	w := &world{t: t, settings: s, began: time.Now(), dir: dir, log: slog.New(slog.DiscardHandler), network: newNetwork(s.latency),
		computers: map[string]*computer{}, programs: map[string]*program{}, random: rand.New(rand.NewPCG(s.seed, 0))}
	if os.Getenv("LEASEHOLD_LOG") != "" {
		w.log = slog.New(slog.NewTextHandler(t.Output(), nil))
	}
	w.verdict = verdict{counts: map[string]int{}, faults: map[string]string{}}
	w.ctx, w.end = context.WithCancel(context.Background())
	w.operator = w.network.startProcess(w.network.addMachine("operator", 100))
	w.guest.process = w.network.startProcess(w.network.addMachine("guest", guestNumber))
	w.states = map[uint64][32]byte{}
	w.links = []*link{w.newLink(1, time.Time{}), w.newLink(2, time.Time{})}
	for i := range w.nodes {
		w.nodes[i] = w.addNode(i)
	}
	w.pairs = [2]*pair{newPair(w, "ipv6"), newPair(w, "ipv4")}
	w.agents = make([]*client, s.servers)
	for i := range w.agents {
		w.addServer(i)
	}
	w.router = w.addRouter()
	return w
}

func (w *world) addComputer(name string) *computer {
	c := &computer{machine: w.network.addMachine(name, len(w.computers)+1), booted: time.Now().Add(-time.Minute)}
	w.computers[name] = c
	return c
}

func (w *world) addProgram(name string, c *computer, open func(*process) func(context.Context) error) *program {
	p := &program{name: name, computer: c, open: open, hangup: make(chan os.Signal, 1)}
	w.programs[name], c.programs = p, append(c.programs, p)
	return p
}

// with calls f while nothing else uses the model.
func (w *world) with(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// must ends the run after an error of the simulation itself, such as a full temporary folder.
func must(err error) {
	if err != nil {
		panic(fmt.Errorf("simulation: %w", err))
	}
}

// folder returns a new folder below the run's own.
func (w *world) folder(name string) string {
	path := filepath.Join(w.dir, name)
	must(os.MkdirAll(path, 0o700))
	return path
}

// hostOf returns the machine as a process sees it.
func hostOf(c *computer, p *process) *host.Host {
	return &host.Host{Connect: p.connect, ClockOffset: c.clockOffset, Booted: c.booted}
}

// start starts a program, unless it runs or its machine has no power.
func (w *world) start(p *program) {
	var runs bool
	if w.with(func() { runs = p.process != nil }); runs || p.computer.off {
		return
	}
	run, done := w.network.startProcess(p.computer.machine), make(chan struct{})
	ctx, cancel := context.WithCancel(w.ctx)
	serve := p.open(run)
	w.with(func() {
		p.process, p.cancel, p.done, p.hindered, p.started, p.since = run, cancel, done, false, time.Now(), time.Now()
		w.noteHealth()
	})
	w.running.Go(func() {
		defer close(done)
		err := serve(ctx)
		run.kill()
		w.with(func() {
			if p.process == run {
				p.process = nil
				w.noteHealth()
			}
			if err != nil && ctx.Err() == nil {
				w.convict("ended", "%s has ended by itself: %v", p.name, err)
			}
		})
		cancel()
	})
}

// stop is SIGTERM. It returns when the program has ended.
func (w *world) stop(p *program) {
	w.freeze(p, false)
	var done chan struct{}
	w.with(func() {
		if p.process != nil {
			w.disturbProgram(p, restart)
			p.hindered, done = true, p.done
			w.noteHealth()
			p.cancel()
		}
	})
	if done != nil {
		<-done
	}
}

// kill is kill -9. The program's goroutines stop in order, but nobody hears of them.
func (w *world) kill(p *program) {
	var run *process
	w.with(func() {
		w.disturbProgram(p, restart)
		run, p.process = p.process, nil
		w.noteHealth()
	})
	if run == nil {
		return
	}
	if run.kill(); p.killed != nil {
		p.killed()
	}
	p.cancel()
}

func (w *world) freeze(p *program, frozen bool) {
	w.with(func() {
		if p.process == nil || p.hindered == frozen {
			return
		}
		if n := w.nodeOn(p.computer.machine); n != nil {
			w.troubleNode(n)
			w.noteFreeze(n, frozen)
		}
		p.process.setFrozen(frozen)
		p.hindered, p.since = frozen, time.Now()
		w.noteHealth()
	})
}

// reload is SIGHUP. Only agents obey it.
func (w *world) reload(p *program) {
	select {
	case p.hangup <- syscall.SIGHUP:
	default:
	}
}

func (w *world) setPower(c *computer, on bool) {
	if c.off != on {
		return
	}
	w.with(func() {
		if n := w.nodeOn(c.machine); n != nil {
			w.troubleNode(n)
		}
		c.booted = time.Now()
		w.network.change(func() { c.off = !on })
	})
	for _, p := range c.programs {
		if on {
			w.start(p)
		} else {
			w.kill(p)
		}
	}
	w.with(func() {
		for _, p := range w.pairs {
			for _, s := range p.servers {
				if s.computer == c && !on {
					s.losePower()
				}
			}
		}
	})
}

// close ends all programs, and waits for them.
func (w *world) close() {
	w.end()
	w.running.Wait()
	pause(context.Background(), time.Minute) // for goroutines of libraries that end by a timeout
}
