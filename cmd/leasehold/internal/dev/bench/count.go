package bench

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// countRun holds a follower that counts its leases while it answers over UDP.
type countRun struct {
	*benchRun
	call    *cli.AdminCall
	server  netip.AddrPort
	queries [][]byte
	added   int     // leases that were added to cause counts
	took    samples // ms of each count beside queries
}

// measureCount measures queries over UDP while the node counts its leases. A command waits for the count, so the node counts without pauses. The reference
// measurement is the same node while it does not count.
func (m *benchRun) measureCount() error {
	if err := m.killNodes(); err != nil { // they count too
		return err
	}
	builds, _ := m.builds()
	var took [2]samples
	for which, build := range builds {
		err := build.withNewCluster(m.ctx, func(c *benchRun) error {
			run := &countRun{benchRun: c}
			r, err := run.measure()
			if err != nil {
				return err
			}
			if took[which] = run.took; which == 1 {
				r.Key, r.Name = "count.other", r.Name+", of "+filepath.Base(m.Other)
			}
			m.note(r)
			return nil
		})
		if err != nil {
			return err
		}
	}
	m.note(medianRow("count.took", fmt.Sprintf("a count of %d leases beside these queries", m.Bindings), "ms", took, "a node of "+filepath.Base(m.Other)))
	return nil
}

// measure fills the cluster, finds the highest rate, and returns the p99 of the median pair of turns.
func (c *countRun) measure() (r Row, err error) {
	if err := c.fill(c.Bindings); err != nil {
		return r, err
	}
	node := c.cluster.Nodes[(c.led.leader+1)%benchNodes]
	c.call, c.server = &cli.AdminCall{Cluster: []string{node.GRPC}, Timeout: time.Minute}, netip.MustParseAddrPort(node.LeasequeryUDP)
	if c.queries, err = c.udpQueries(); err != nil {
		return r, err
	}
	size, err := udpAnswerSize(c.ctx, c.server, c.queries[0])
	if err != nil {
		return r, err
	}
	if _, _, err := c.count(); err != nil { // else the node would count the new leases at a time of its own choice
		return r, err
	}
	length := max(100*time.Millisecond, c.scaled(referenceTime))
	highest, err := udpFlood(c.ctx, c.server, c.queries, size, length)
	if err != nil {
		return r, err
	}
	name := fmt.Sprintf("UDP at a fifth of the highest rate (%s queries/s) while the node counts, p99", formatNumber(highest/5))
	var measured [2][][]Row
	for _, which := range pairOrder() {
		took, err := c.turn(which == 0, highest/5, size, length)
		if err != nil {
			return r, err
		}
		c.Say("%s, %s a count: p99 %.3g ms; %s", c.Binary, []string{"with", "without"}[which], ms(percentile(took, 99)), describeSample(took))
		measured[which] = append(measured[which], []Row{row("count.p99", name, ms(percentile(took, 99)), "ms", 0, "")})
	}
	return comparePairs(measured, "the same without a count")[0], nil
}

// turn sends queries for at least length, and returns their sorted latencies. With counting it returns only those sent during a count.
func (c *countRun) turn(counting bool, rate float64, size int, length time.Duration) (took []time.Duration, err error) {
	client, err := newUDPClient(c.ctx, c.server)
	if err != nil {
		return nil, err
	}
	probe := udpProbe{client: client, rate: rate, query: func(id int) []byte {
		q := c.queries[1+id%(len(c.queries)-1)] // count uses the first meanwhile
		q[1], q[2], q[3] = byte(id>>16), byte(id>>8), byte(id)
		return q
	}, answer: func(b []byte) (int, bool) {
		if len(b) < size/2 {
			return 0, false
		}
		return int(b[1])<<16 | int(b[2])<<8 | int(b[3]), true
	}}
	var periods [][2]time.Time
	queries, err := probe.during(c.ctx, func() error {
		begin := time.Now()
		if !counting {
			periods = append(periods, [2]time.Time{begin, begin.Add(length)})
			return wait(c.ctx, length)
		}
		for time.Since(begin) < length {
			from, to, err := c.count()
			if err := errors.Join(err, wait(c.ctx, length/10)); err != nil { // queries that one count has delayed must not delay those of the next
				return err
			}
			periods, c.took = append(periods, [2]time.Time{from, to}), append(c.took, ms(to.Sub(from)))
		}
		return nil
	})
	for _, p := range periods {
		took = append(took, sentBetween(queries, p[0], p[1])...)
	}
	if err == nil && len(took) == 0 {
		err = errors.New("no query was sent during a count: measure with more bindings")
	}
	slices.Sort(took)
	return took, err
}

// count adds a lease and asks for fresh counts. It returns when the count began, as the node says, and when its result came.
func (c *countRun) count() (from, to time.Time, err error) {
	c.added++
	if _, err := c.feed(c.ctx, "ladder-crowd", crowd{relays: 1, clients: c.added}); err != nil {
		return from, to, err
	}
	if _, err := udpAnswerSize(c.ctx, c.server, c.queries[0]); err != nil { // the node answers only when it has that lease
		return from, to, err
	}
	report, _, err := nodeclient.ListRelays(c.ctx, c.call, &adminv1.ListRelaysRequest{Brief: true})
	counts := report.GetCounts()
	// After some seconds the node answers with older counts. A second request for fresh ones would cause a second count.
	if want := uint64(c.filled + c.added); err == nil && counts.GetLeases() != want {
		err = c.call.Ask(c.ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
			for {
				r, err := adminv1.NewRelaysClient(conn).CountLeases(ctx, &adminv1.CountLeasesRequest{})
				if counts = r.GetCounts(); err != nil || counts.GetLeases() == want {
					return err
				}
				if err := wait(ctx, 50*time.Millisecond); err != nil {
					return err
				}
			}
		})
	}
	if err != nil {
		return from, to, fmt.Errorf("wait for a count of the leases: %w", err)
	}
	return time.UnixMilli(counts.GetCountedMs()), time.Now(), nil
}
