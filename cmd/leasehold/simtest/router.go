package simtest

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"syscall"
	"testing/fstest"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	routes "github.com/leasehold/leasehold/cmd/leasehold/internal/router"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// router is a machine with two programs: `leasehold routes` on a table in memory, and a subscriber to the first link. The table lasts until a reboot;
// the subscriber begins each run with nothing.
type router struct {
	routes, subscriber *follower
	answered           [3]spell // by node: it answers, and `leasehold routes` reaches it
}

// follower is a program that keeps leases as its own table. world.mu guards it.
type follower struct {
	client
	link    *link // nil: all links
	table   map[netip.Addr]holder
	witness witness
	kernel  *kernel

	current    time.Time            // it must have all that the cluster had before
	stale      map[*lease]time.Time // its ended leases that the cluster lacks, and since when
	dropped    map[*lease]bool      // the released leases that it has had, and whether it has dropped them
	flapped    time.Time            // when its routes last went by a flap or a reboot
	missedEnds time.Time            // when it last came to a cluster that had forgotten ends
}

func (w *world) addRouter() *router {
	c, r := w.addComputer("router"), &router{routes: &follower{}, subscriber: &follower{link: w.links[0]}}
	r.routes.port, r.subscriber.port = leasequeryPort, leasequeryPort
	var servers []string
	for _, n := range w.nodes {
		servers = append(servers, n.address(leasequeryPort))
	}
	r.routes.program = w.addProgram("routes", c, func(p *process) func(context.Context) error {
		k := &kernel{world: w, routes: map[netip.Prefix]table.Route{}, changed: make(chan struct{}, 1)}
		w.with(func() {
			f := r.routes
			if f.kernel == nil || !c.booted.Equal(f.kernel.booted) {
				before := f.witness
				if f.reset(); f.kernel != nil && !w.settings.noState {
					f.witness, f.flapped = before, time.Now()
				}
			} else { // copies, because a killed run goes on with its own
				k.routes, k.flaps = maps.Clone(f.kernel.routes), f.kernel.flaps
				f.table = maps.Clone(f.table)
			}
			k.table, k.booted = f.table, c.booted
			f.kernel = k
		})
		cfg := config.DefaultRoutes()
		if cfg.Servers, cfg.StateFile = servers, ""; !w.settings.noState {
			cfg.StateFile = filepath.Join(w.dir, "routes.json") // even a killed run writes it at its end
		}
		proc := fstest.MapFS{"sys/net/ipv6/conf/all/forwarding": {Data: []byte("1\n")}}
		return func(ctx context.Context) error {
			return routes.RunOn(ctx, cfg, k, proc, p.dial, w.log.With("at", "routes"))
		}
	})
	r.subscriber.program = w.addProgram("subscriber", c, func(p *process) func(context.Context) error {
		var leases map[netip.Addr]holder
		w.with(func() { leases = r.subscriber.reset() })
		q := requestor.ActiveQuery{Type: dhcpv6.QueryByLinkAddress, LinkAddress: r.subscriber.link.relay(), RelayData: true, Full: true}
		return func(ctx context.Context) error {
			return requestor.Watch(ctx, servers, requestor.Config{ClientID: duidOf(0), Dial: p.dial, MaxBackoff: restart, FirstAnswer: restart}, q, func(e *requestor.Event) error {
				if e.Kind == requestor.EventDataMissing {
					w.with(func() { w.countEvent(dataMissing) })
				}
				if e.Client != nil {
					w.with(func() {
						w.applyClient(leases, e.Client)
						w.askAfterNews(e.Client, leases)
					})
				}
				return nil
			})
		}
	})
	return r
}

// reset empties the follower, and returns its new table.
func (f *follower) reset() map[netip.Addr]holder {
	f.table, f.witness = map[netip.Addr]holder{}, witness{}
	f.current, f.stale = time.Time{}, map[*lease]time.Time{}
	f.dropped = map[*lease]bool{}
	return f.table
}

func (r *router) noteLinksChanged() {
	select {
	case r.routes.kernel.changed <- struct{}{}:
	default:
	}
}

// kernel is a routing table in memory, with one interface for each link.
type kernel struct {
	world    *world
	routes   map[netip.Prefix]table.Route
	table    map[netip.Addr]holder // the same, for the judges
	changed  chan struct{}
	booted   time.Time
	flaps    int  // how often the interfaces were made anew
	wentDown bool // they were down for a moment since the last Update
	batches  int  // how often Apply was called
}

// kernelFailsEvery says which batches of changes the kernel breaks off, as it does when it is short of memory.
const kernelFailsEvery = 25

func (k *kernel) indexOf(l *link) int { return k.flaps<<16 + l.number }

// flap takes the router's interfaces down and up, or makes them anew, as a restart of its network does. Their routes go, and must return at once.
func (w *world) flap(anew bool) {
	w.with(func() {
		f := w.router.routes
		if f.kernel.wentDown = !anew; anew {
			f.kernel.flaps++
		}
		clear(f.kernel.routes)
		clear(f.table)
		if f.flapped = time.Now(); !f.works() || f.current.Before(f.started) { // it knows no leases yet
			f.witness, f.current = witness{}, time.Time{}
		}
		w.router.noteLinksChanged()
	})
}

func (k *kernel) Update() (table.Update, error) {
	u := table.Update{All: true}
	k.world.with(func() {
		for _, l := range k.world.links {
			u.Interfaces = append(u.Interfaces, table.Interface{Index: k.indexOf(l), Name: fmt.Sprint("link", l.number), Up: true,
				Addresses: []netip.Prefix{netip.PrefixFrom(l.relay(), 64)}})
			if k.wentDown {
				u.WentDown = append(u.WentDown, k.indexOf(l))
			}
		}
		k.wentDown = false
		for prefix, r := range k.routes {
			if !slices.ContainsFunc(u.Interfaces, func(i table.Interface) bool { return i.Index == r.Index }) {
				delete(k.routes, prefix)
				delete(k.table, prefix.Addr())
			}
		}
	})
	return u, nil
}

func (k *kernel) Routes() (all []table.Route, _ error) {
	k.world.with(func() {
		all = slices.SortedFunc(maps.Values(k.routes), func(a, b table.Route) int { return a.Prefix.Compare(b.Prefix) })
	})
	return all, nil
}

func (k *kernel) Apply(changes []table.Change) (_ map[int]error, err error) {
	k.world.with(func() {
		if k.batches++; k.batches%kernelFailsEvery == 0 {
			changes, err = changes[:len(changes)/2], syscall.ENOBUFS
			k.world.countEvent(kernelFailed)
		}
		for _, c := range changes {
			delete(k.routes, c.Old.Prefix)
			delete(k.table, c.Old.Prefix.Addr())
			r := c.New
			if !r.Prefix.IsValid() {
				continue
			}
			k.routes[r.Prefix] = r
			h := holderAt(r.Via)
			if l := k.world.pairs[0].byClient[h.client]; l == nil || k.indexOf(l.link) == r.Index { // any other interface leads nowhere
				k.table[r.Prefix.Addr()] = h
			}
		}
	})
	return nil, err
}

func (k *kernel) Watch(ctx context.Context, changed func()) error {
	for {
		select {
		case <-k.changed:
			changed()
		case <-ctx.Done():
			return nil
		}
	}
}

func (k *kernel) FailedNeighbours() (map[table.NextHop]bool, error) { return nil, nil }
func (k *kernel) Lookup(netip.Addr, int) (table.Path, error)        { return table.Path{Ours: true}, nil }
