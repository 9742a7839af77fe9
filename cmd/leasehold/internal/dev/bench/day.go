package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/requestor4"
	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/internal/dhcpv4"
)

const (
	dayName       = "ordinary day: "
	dayFreeRate   = 50     // queries for free addresses, each second
	dayFileOctets = 1200   // room for each binding in all lease files together
	dayTrial      = 10_000 // with fewer bindings a run is only a trial, and has one pair of turns
)

// dayTurn is one turn of the ordinary day, in a new cluster.
type dayTurn struct {
	*benchRun
	source, source4 *synthetic.Source
	pair, pair4     keaPair
	noDisk          error // why the writes of the disk cannot be measured
	seconds         int   // how long is measured
	subscribers     int   // each follows one relay

	hourly       Row
	costs        []Row
	leased, free []time.Duration // latencies of new leases, and of queries for free addresses
}

// measureDay measures what a cluster costs while Kea pairs report renewals one by one. The reference is the other build, with its own agents.
func (m *benchRun) measureDay() error {
	if err := m.killNodes(); err != nil { // they write to the same disk
		return err
	}
	builds, _ := m.builds()
	order := pairOrder()
	if m.Bindings < dayTrial {
		order = order[:2]
	}
	var costs [2][][]Row
	var leased, free [2][]time.Duration
	for _, which := range slices.DeleteFunc(order, func(which int) bool { return which >= len(builds) }) {
		d := dayTurn{seconds: max(1, int(m.scaled(time.Minute).Seconds())), subscribers: min(m.Relays, followedRelays)}
		builds[which].ipv4 = true
		if err := builds[which].withNewCluster(m.ctx, d.measure); err != nil {
			return err
		}
		disk := findRow(d.costs, "day.disk")
		m.Say("%s: %.3g %s, %.1f %% of a core", d.Binary, disk.Value, disk.Unit, findRow(d.costs, "day.node.processor").Value)
		costs[which], leased[which], free[which] = append(costs[which], d.costs), append(leased[which], d.leased...), append(free[which], d.free...)
	}
	rows, reference := meanRows(costs[0]), ""
	if m.Other != "" {
		rows, reference = comparePairs(costs, ""), "nodes and agents of "+filepath.Base(m.Other)+", in turns"
		for i := range rows {
			rows[i].Note = costs[0][0][i].Note
		}
	}
	m.note(row("day.customers", dayName+"DHCPv6 customers; a tenth as many have DHCPv4", float64(m.Bindings/2), "customers", 0, ""))
	for _, r := range slices.Concat(rows, pooledRows("day.lease", "from a new lease to its subscriber", leased), pooledRows("day.free", "answer for a free address", free)) {
		r.Note = strings.Trim(reference+"; "+r.Note, "; ")
		m.note(r)
	}
	return nil
}

// pooledRows returns p50 and p99 of the latencies of all turns. The second latencies, if any, are the reference.
func pooledRows(key, name string, took [2][]time.Duration) (rows []Row) {
	slices.Sort(took[0])
	slices.Sort(took[1])
	for _, percent := range []int{50, 99} {
		reference := 0.0
		if len(took[1]) > 0 {
			reference = ms(percentile(took[1], percent))
		}
		rows = append(rows, row(fmt.Sprint(key, ".p", percent), fmt.Sprint(dayName, name, ", p", percent), ms(percentile(took[0], percent)), "ms", reference, describeSample(took[0])))
	}
	return rows
}

// measure fills the empty cluster through the agents, and measures the day.
func (d *dayTurn) measure(m *benchRun) (err error) {
	d.benchRun = m
	if err := d.definePairs(); err != nil {
		return err
	}
	dir := memoryFolder
	var room unix.Statfs_t
	if need := float64(d.Bindings) * dayFileOctets; unix.Statfs(dir, &room) != nil || float64(room.Bavail)*float64(room.Bsize) < need {
		dir, d.noDisk = d.Dir, fmt.Errorf("the lease files need %.0f MB in %s", need/1e6, memoryFolder)
	}
	if dir, err = os.MkdirTemp(dir, "leasehold-bench-"); err != nil {
		return fmt.Errorf("make a folder for lease files: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	disk := diskMeter{dir: d.Dir, err: d.noDisk}
	disk.read()
	for _, p := range []*keaPair{&d.pair, &d.pair4} {
		defer p.stop()
		if err := p.start(m, dir); err != nil {
			return fmt.Errorf("start the pair %s: %w", p.name, err)
		}
	}
	if err := errors.Join(d.pair.await(m), d.pair4.await(m)); err != nil {
		return err
	}
	if err := m.takeSnapshots(); err != nil { // or the first one may fall into the measured minute, and count as one each minute
		return err
	}
	octets, _ := disk.read()
	d.hourly = disk.row("day.hourly", "besides, for the resyncs and one snapshot of each hour", 24*octets/1e9, "GB a day")
	return d.live()
}

func (d *dayTurn) definePairs() (err error) {
	n := d.Bindings / 2
	if d.source, err = d.leases(2 * n); err != nil {
		return err
	}
	if d.source4, err = d.leases4(n / 10 * 2); err != nil { // the second half stays free
		return err
	}
	d.pair = keaPair{name: "kea6", header: keaHeader, customers: n, leases: 2 * n, lines: func(out io.Writer, i int, expire int64) error {
		c := d.source.Client(i)
		if number := i - n; number >= 0 { // a new customer, behind the relay of the next subscriber
			c = d.source.Client((n/d.Relays+1+number)*d.Relays + number%d.subscribers)
			c.DUID = followedDUID(0, number, 0)
		}
		return writeKeaClient(out, c, d.source.Relay(c.Relay), dayValid, expire)
	}}
	d.pair4 = keaPair{name: "kea4", header: keaHeader4, customers: n / 10, leases: n / 10, lines: func(out io.Writer, i int, expire int64) error {
		writeKeaClient4(out, d.source4.Client4(i), i%d.Relays, dayValid, expire)
		return nil
	}}
	d.pair4.subnets4 = keaSubnets4(d.source4, d.Relays)
	return nil
}

// live runs renewals and subscribers around the measured time.
func (d *dayTurn) live() error {
	ctx, cancel := context.WithTimeoutCause(d.ctx, d.scaled(2*time.Minute)+followPatience, errTooLate)
	defer cancel()
	group, ctx := errgroup.WithContext(ctx)
	renewing, stop := context.WithCancel(ctx)
	defer stop()
	group.Go(func() error { return d.pair.renew(renewing) })
	group.Go(func() error { return d.pair4.renew(renewing) })
	// Each subscriber gets one more lease after the measured time, so that it stays until then.
	begin, given, leases := time.Now(), make([]time.Time, d.seconds), d.seconds+d.subscribers
	all := make([]*follower, d.subscribers)
	for i := range all {
		all[i] = &follower{server: d.cluster.Nodes[i%benchNodes].LeasequeryTCP, relay: d.source.Relay(i).ID, begin: begin, want: (leases + len(all) - 1 - i) / len(all)}
		all[i].reserve(leases * followBatch)
		subscribing, subscribed := context.WithCancel(ctx)
		group.Go(func() error { return all[i].follow(ctx, subscribed) })
		<-subscribing.Done()
	}
	group.Go(func() error {
		defer stop()
		err := d.askFree(ctx, func() error { return d.giveNew(ctx, given) })
		for i := d.seconds; i < leases && err == nil; i++ {
			err = d.pair.give(d.pair.customers + i)
		}
		return err
	})
	if err := group.Wait(); err != nil {
		return err
	}
	for _, f := range all {
		for _, a := range f.arrivals {
			if int(a.batch) < len(given) {
				d.leased = append(d.leased, begin.Add(a.at).Sub(given[a.batch]))
			}
		}
	}
	return nil
}

// askFree asks a follower for free addresses, as a CMTS does, and records the latencies while work runs.
func (d *dayTurn) askFree(ctx context.Context, work func() error) error {
	node := netip.MustParseAddrPort(d.cluster.Nodes[(d.led.leader+1)%benchNodes].DHCPv4)
	conn, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(node.Addr(), 0)))
	if err != nil {
		return fmt.Errorf("ask over UDP: %w", err)
	}
	client, err := udpClientOn(conn, node)
	if err != nil {
		return err
	}
	var answer dhcpv4.Message
	probe := udpProbe{client: client, rate: dayFreeRate, query: func(id int) []byte {
		free := d.source4.Client4(d.pair4.customers + id%d.pair4.customers).Address
		return (&requestor4.Query{Address: free}).AppendUDP(nil, uint32(id), node.Addr())
	}, answer: func(b []byte) (int, bool) {
		err := answer.Parse(b)
		return int(answer.TransactionID), err == nil && answer.Type == dhcpv4.MessageLeaseUnassigned
	}}
	from := time.Now().Add(d.scaled(15 * time.Second)) // until then, the nodes finish the work that follows a resync
	queries, err := probe.during(ctx, func() error {
		if err := wait(ctx, time.Until(from)); err != nil {
			return err
		}
		return work()
	})
	d.free = sentBetween(queries, from, time.Now())
	return err
}

// giveNew gives a new lease at a random instant of each second, and writes the instants into given. It records the costs of that time.
func (d *dayTurn) giveNew(ctx context.Context, given []time.Time) error {
	var nodes, agents []int
	for _, n := range d.cluster.Nodes {
		nodes = append(nodes, n.PID)
	}
	for _, a := range slices.Concat(d.pair.agents, d.pair4.agents) {
		agents = append(agents, a.cmd.Process.Pid)
	}
	ofDisk, ofNodes, ofAgents := meterDisk(d.Dir, d.noDisk), meterProcesses("node", nodes), meterProcesses("agent", agents)
	second := time.Now()
	for i := range given {
		if err := wait(ctx, time.Until(second)+rand.N(time.Second)); err != nil {
			return err
		}
		given[i], second = time.Now(), second.Add(time.Second)
		if err := d.pair.give(d.pair.customers + i); err != nil {
			return err
		}
	}
	err := wait(ctx, time.Until(second))
	nodeRows, nodeErr := ofNodes()
	agentRows, agentErr := ofAgents()
	d.costs = slices.Concat(ofDisk(), []Row{d.hourly}, nodeRows, agentRows)
	return errors.Join(err, nodeErr, agentErr)
}
