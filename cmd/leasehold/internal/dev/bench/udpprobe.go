package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// unanswered is the latency of a probe's query that got no right answer. A node holds a query at most that long (udp.hold).
const unanswered = time.Second

// udpProbe sends queries at a steady rate beside other work. Unlike udpPaced it gives each query its own transaction-id, so it knows which
// queries got no answer.
type udpProbe struct {
	client *udpClient
	rate   float64
	query  func(id int) []byte
	answer func([]byte) (id int, right bool)
}

// probed is one query of a udpProbe.
type probed struct {
	sent time.Time
	took time.Duration
}

// during sends queries while work runs, and returns all of them. It closes the client.
func (p udpProbe) during(ctx context.Context, work func() error) ([]probed, error) {
	type answer struct {
		id int
		at time.Time
	}
	room := int(p.rate * 10) // a slice that grows would delay the queries
	queries, answers := make([]probed, 0, room), make([]answer, 0, room)
	var open atomic.Int64
	var reader, sender errgroup.Group
	reader.Go(func() error {
		for {
			n, err := p.client.in.Read()
			if errors.Is(err, net.ErrClosed) {
				return nil
			} else if err != nil {
				return err
			}
			for i, now := 0, time.Now(); i < n; i++ {
				if id, right := p.answer(p.client.in.At(i).Octets); right {
					answers = append(answers, answer{id, now})
					open.Add(-1)
				}
			}
		}
	})
	sending, stop := context.WithCancel(ctx)
	sender.Go(func() error {
		return atRate(sending, p.rate, func(from, to int) error {
			for id := from; id < to; id++ {
				queries = append(queries, probed{time.Now(), unanswered})
				open.Add(1)
				if full := p.client.send(p.query(id)); full || id == to-1 {
					if err := p.client.flush(); err != nil {
						return err
					}
				}
			}
			return nil
		})
	})
	err := work()
	stop()
	err = errors.Join(err, sender.Wait())
	for end := time.Now().Add(unanswered); err == nil && open.Load() > 0 && time.Now().Before(end); {
		err = wait(ctx, time.Millisecond)
	}
	if err := errors.Join(err, p.client.conn.Close(), reader.Wait()); err != nil {
		return nil, err
	}
	if len(answers) == 0 {
		return nil, errors.New("no query over UDP got the expected answer")
	}
	for _, a := range answers {
		if a.id < len(queries) {
			queries[a.id].took = a.at.Sub(queries[a.id].sent)
		}
	}
	return queries, nil
}

// atRate numbers events that come at rate a second, until ctx ends. It calls do with those that are due, at most once a millisecond.
func atRate(ctx context.Context, rate float64, do func(from, to int) error) error {
	for begin, done := time.Now(), 0; ; {
		due := int(rate*time.Since(begin).Seconds()) + 1
		if err := do(done, due); err != nil {
			return err
		}
		done = due
		next := time.Duration(float64(done) / rate * float64(time.Second))
		if wait(ctx, max(time.Millisecond, next-time.Since(begin))) != nil {
			return nil
		}
	}
}

// sentBetween returns the latencies of the queries that were sent in a period.
func sentBetween(queries []probed, from, to time.Time) (took []time.Duration) {
	for _, q := range queries {
		if !q.sent.Before(from) && q.sent.Before(to) {
			took = append(took, q.took)
		}
	}
	return took
}

// describeSample says how many latencies there are, and how many of them a requestor would not have waited for.
func describeSample(sorted []time.Duration) string {
	inTime, _ := slices.BinarySearch(sorted, unanswered)
	return fmt.Sprintf("%d samples, %d of them without an answer in %v", len(sorted), len(sorted)-inTime, unanswered)
}
