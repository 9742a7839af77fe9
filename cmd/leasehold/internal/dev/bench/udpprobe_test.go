package bench

import (
	"encoding/binary"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

func TestQueryWithoutAnswerCountsAsSlow(t *testing.T) {
	slowtest.Skip(t)
	echo, err := newUDPEcho(t.Context(), 4)
	errtest.Must(t, err)
	defer echo.stop()
	client, err := newUDPClient(t.Context(), echo.addr)
	errtest.Must(t, err)
	third := make(chan struct{})
	probe := udpProbe{client: client, rate: 100, query: func(id int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(id)) }}
	probe.answer = func(b []byte) (int, bool) {
		id := int(binary.BigEndian.Uint32(b))
		if id == 2 {
			close(third)
		}
		return id, id != 1
	}
	queries, err := probe.during(t.Context(), func() error { <-third; return nil })
	errtest.Must(t, err)
	for id, q := range queries[:3] {
		if (q.took == unanswered) != (id == 1) {
			t.Errorf("query %d took %v, but only query 1 had no right answer", id, q.took)
		}
	}
}
