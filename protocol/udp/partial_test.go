package udp

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/worldtest"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

func TestNodeWithoutAMajorityNeverSaysNo(t *testing.T) {
	s := serve(t, worldtest.Alone{World: house(t).World}, Config{Hold: time.Minute})
	a := s.dial(t)
	for i, query := range [][]byte{byAddress("::", "2001:db8:1::99"), byAddress("::", "2001:db8:99::1"), byClientID("2001:db8:99::1", clientA), byClientID("::", "unknown")} {
		a.send(ask(i, query))
	}
	a.exchange(ask(9, byAddress("::", "2001:db8:1::c")), answer(9, clientBOn1))
	s.discarded(leasequery.DiscardNotFresh, 4)
}
