package bulk

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/watch"
	"github.com/leasehold/leasehold/internal/test/randtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
	subscriber "github.com/leasehold/leasehold/protocol/requestor"
)

// overloaded is a state that changes all the time, behind two names. Their servers end subscriptions in every way that happens under overload: a
// server cannot prove that it is up to date, cannot give a view, is about to stop, or gives up a subscriber that does not read.
type overloaded struct {
	*moving
	t      *testing.T
	random *rand.Rand
	news   uint32 // how many there were

	clients  int           // how many share the addresses; of few each has hundreds of ends
	patience time.Duration // of new servers, with a subscriber that does not read

	hosting sync.Mutex
	hosts   map[string]*served
}

func newOverloaded(t *testing.T, seed uint64) *overloaded {
	o := &overloaded{moving: newMoving(), t: t, patience: 100 * time.Millisecond, random: rand.New(rand.NewPCG(seed, 0)), hosts: map[string]*served{}}
	o.running = time.Now() // Watch takes a clock that stands still for 5 s for one that was set back
	o.clients = []int{15, 1000}[o.random.IntN(2)]
	o.feed = watch.New(300) // who is slow falls behind it
	o.store.CollectMarks(o.feed.Size())
	o.put(t, 0, link("one", []string{"2001:db8:1::/48"}, "2001:db8:ffff::1"))
	o.replace("a")
	o.replace("b")
	return o
}

// replace has a new server take over a name; the one before retires.
func (o *overloaded) replace(name string) {
	s := serveState(o.t, o.moving, inClear(func(c *Config) {
		c.MaxConnections, c.MaxConnectionsPerRequestor = 1000, 1000
		c.Active.DataTimeout = o.patience
	}), leasequery.Config{})
	o.hosting.Lock()
	before := o.hosts[name]
	o.hosts[name] = s
	o.hosting.Unlock()
	if before != nil {
		before.Retire()
	}
}

func (o *overloaded) dial(ctx context.Context, name string) (net.Conn, error) {
	o.hosting.Lock()
	to := o.hosts[name].addr.String()
	o.hosting.Unlock()
	d := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) (err error) { // before it connects: a window is not to shrink
		if failed := raw.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 16<<10) }); failed != nil {
			err = failed
		}
		return err
	}}
	return d.DialContext(ctx, "tcp", to)
}

// change makes one entry of leases, renewals and ends; most are made in the same second as the one before.
func (o *overloaded) change() {
	after := o.random.IntN(8) * o.random.IntN(50)
	batch := make([]binding.Change, 1+o.random.IntN(30))
	for i := range batch {
		n := o.random.IntN(500)
		c := leaseOf(n)
		c.Binding.Chain = onRelay("2001:db8:ffff::1", "relay-"+strconv.Itoa(n%2), "port")
		o.news++
		c.Binding.LastTransaction, c.Binding.Stamp = o.Now()+binding.Time(after), o.news
		if o.random.IntN(4) == 0 {
			c.Event, c.Reason = binding.End, binding.Released
			c.Binding.DUID = nil
		} else {
			c.Binding.DUID = []byte("client " + strconv.Itoa(o.random.IntN(o.clients)))
			c.Binding.Valid = 3600 + uint32(o.random.IntN(100))*60 // so that a renewal that was missed shows
		}
		batch[i] = c
	}
	o.put(o.t, after, batch...)
}

// trouble starts one of the servers' faults, or ends those of the state.
func (o *overloaded) trouble() {
	switch o.random.IntN(8) {
	case 0:
		o.proven(time.Hour)
	case 1:
		o.failing(errors.New("no leader"))
	case 2:
		o.replace([]string{"a", "b"}[o.random.IntN(2)])
	default:
		o.calm()
	}
}

func (o *overloaded) calm() {
	o.proven(0)
	o.failing(nil)
}

// recover ends all troubles for good.
func (o *overloaded) recover() {
	o.calm()
	o.patience = time.Minute
	o.replace("a")
	o.replace("b")
}

// passTimeUntil makes time entries, as a leader does, until wait returns. Without them the base time would stand still after the last change, and
// a slow requestor would take that for a clock that was set back.
func (o *overloaded) passTimeUntil(wait func()) {
	done := make(chan struct{})
	go func() {
		wait()
		close(done)
	}()
	for tick := time.Tick(time.Second); ; {
		select {
		case <-tick:
			o.pass(0)
		case <-done:
			return
		}
	}
}

// held is a row of a table by address: the client, and the end of its lease in seconds since 2000.
type held struct {
	duid  string
	until int64
}

// holds is what a requestor must know in the end; relay -1 stands for all relays.
func (o *overloaded) holds(relay int) map[netip.Addr]held {
	v := o.store.View()
	defer v.Release()
	out := map[netip.Addr]held{}
	var c binding.Client
	for cursor := v.Select(binding.Query{}); cursor.Next(&c); {
		for _, e := range c.Entries {
			if e.State == binding.Active && (relay < 0 || e.Chain.HasRelayID([]byte("relay-"+strconv.Itoa(relay)))) {
				out[e.Prefix.Addr()] = held{string(c.DUID), int64(e.LastTransaction)/1000 + int64(e.Valid) - 946684800}
			}
		}
	}
	return out
}

// watches has a requestor keep a table by requestor.Watch, which is slow at times, until it hears of the last client.
func (o *overloaded) watches(ctx context.Context, random *rand.Rand, relay int) (table map[netip.Addr]held, ended int, err error) {
	from := uint32(nowBase - 1)
	q := subscriber.ActiveQuery{StartTime: &from, Table: subscriber.NewReplica(0)}
	last := "the end 1"
	if relay >= 0 {
		q.Type, q.RelayID, last = dhcpv6.QueryByRelayID, []byte("relay-"+strconv.Itoa(relay)), "the end "+strconv.Itoa(relay)
	}
	config := subscriber.Config{ClientID: requestorID, Dial: o.dial, MinBackoff: time.Millisecond, MaxBackoff: 20 * time.Millisecond}
	err = subscriber.Watch(ctx, []string{"a", "b"}, config, q, func(e *subscriber.Event) error {
		switch {
		case e.Kind == subscriber.EventTerminated:
			ended++
		case e.Kind == subscriber.EventDataMissing:
			return errors.New("data is missing")
		case e.Client != nil && string(e.Client.DUID) == last:
			return errLeft
		}
		if random.IntN(500) == 0 {
			pass(time.Duration(random.IntN(200)) * time.Millisecond)
		}
		return nil
	})
	table = map[netip.Addr]held{}
	for _, h := range q.Table.Holdings() {
		table[h.Prefix.Addr()] = held{h.DUID, h.ValidUntil}
	}
	return table, ended, err
}

// Rule 24: subscribers whose subscriptions overloaded servers end again and again, while a state changes many times a second, continue from the base
// times that they got. When they hear of the last change, they have missed nothing. LEASEHOLD_ROUNDS is the number of rounds.
func TestRule24SubscribersOfOverloadedServers(t *testing.T) {
	rounds, err := strconv.Atoi(os.Getenv("LEASEHOLD_ROUNDS"))
	if err != nil {
		rounds = 1
	}
	for round := range rounds {
		t.Run(fmt.Sprint("round ", round+1), func(t *testing.T) { overload(t, randtest.Seed(t)) })
	}
}

func overload(t *testing.T, seed uint64) {
	const entries = 400
	o := newOverloaded(t, seed)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	var watching sync.WaitGroup
	defer o.passTimeUntil(watching.Wait)
	for n := range 6 {
		relay := n%3 - 1
		watching.Go(func() {
			got, ended, err := o.watches(ctx, rand.New(rand.NewPCG(seed, uint64(n+1))), relay)
			if !errors.Is(err, errLeft) {
				t.Errorf("watcher %d, whose subscriptions ended %d times: %v", n, ended, err)
				return
			}
			near := cmp.Comparer(func(x, y held) bool { return x.duid == y.duid && max(x.until-y.until, y.until-x.until) <= 1 })
			if diff := cmp.Diff(o.holds(relay), got, near, cmp.Comparer(func(x, y netip.Addr) bool { return x == y })); diff != "" {
				t.Errorf("watcher %d, whose subscriptions ended %d times (-want +got):\n%s", n, ended, diff)
			}
			t.Logf("watcher %d: %d subscriptions ended", n, ended)
		})
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for n := range entries {
		if o.change(); n%20 == 0 {
			o.trouble()
		}
		<-tick.C
	}
	o.recover()
	o.put(t, 10, lease(binding.NA, "2001:db8:1::e0", "the end 0", onRelay("2001:db8:ffff::1", "relay-0", "port")),
		lease(binding.NA, "2001:db8:1::e1", "the end 1", onRelay("2001:db8:ffff::1", "relay-1", "port")))
}
