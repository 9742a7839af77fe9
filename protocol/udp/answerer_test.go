package udp

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/udp/datagram"
)

// slowState gives a view only to a caller who can wait for half an hour.
type slowState struct{ leasequery.State }

func (s slowState) View(ctx context.Context) (proof.View, error) {
	if deadline, _ := ctx.Deadline(); time.Until(deadline) < 30*time.Minute {
		return nil, errors.New("no view before the deadline")
	}
	return s.State.View(ctx)
}

// After a backlog the oldest query has no time left for a view. If it set the deadline, so would its successor, and none would ever be answered.
func TestBacklogEnds(t *testing.T) {
	s := serve(t, slowState{house(t)}, Config{Hold: time.Hour})
	conn, err := net.ListenUDP("udp6", &net.UDPAddr{IP: net.IPv6loopback})
	errtest.Must(t, err)
	defer conn.Close()
	a, err := newAnswerer(s.Server, conn)
	errtest.Must(t, err)
	self, requestor := conn.LocalAddr().(*net.UDPAddr).AddrPort(), loopback()
	batch := newQueryBatch()
	for id, age := range []time.Duration{61 * time.Minute, 59 * time.Minute, 0} {
		octets := ask(id, byAddress("::", "2001:db8:1::c"))
		batch.add(query{octets: octets, end: len(octets), from: datagram.Endpoint{Addr: self.Addr(), Port: self.Port()}, local: netip.IPv6Loopback(),
			requestor: &requestor, arrived: time.Now().Add(-age)})
	}
	a.answerBatch(batch)
	if answered, dropped := s.metric(MetricAnswers, "direct"), s.metric(MetricDiscarded, leasequery.DiscardNotFresh); answered != 2 || dropped != 1 {
		t.Errorf("%v answered and %v dropped, want 2 and 1", answered, dropped)
	}
}
