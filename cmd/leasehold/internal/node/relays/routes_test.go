package relays

import (
	"context"
	"fmt"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/internal/host"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestLostRoutesAreFoundWithinARound(t *testing.T) {
	for _, tc := range []struct {
		relays, strangers, twins int
		every, round             time.Duration
	}{
		{relays: 5000, every: 10 * time.Second, round: 2 * time.Minute},
		{relays: 5000, every: 5 * time.Second, round: 2 * time.Minute}, // calling twice as often must not cause more checks per round
		{relays: 5, strangers: 5000, every: time.Second, round: time.Second},
		{relays: 1, twins: 5000, every: time.Second, round: time.Second}, // twins are further records with the first relay's address
	} {
		synctest.Test(t, func(t *testing.T) {
			checks, isLost := 0, false
			s := &Service{config: Config{Host: &host.Host{Connect: func(context.Context, *net.Dialer, string, string) (net.Conn, error) {
				if checks++; isLost {
					return nil, syscall.ENETUNREACH
				}
				c, _ := net.Pipe()
				return c, nil
			}}}}
			var requestors []*adminv1.Requestor
			for i := range tc.relays + tc.strangers {
				requestors = append(requestors, &adminv1.Requestor{Address: fmt.Sprintf("2001:db8::%x", i+1), Allowed: i < tc.relays, Queries: []*adminv1.RelayQuery{{}}})
			}
			for range tc.twins {
				requestors = append(requestors, &adminv1.Requestor{Address: requestors[0].GetAddress(), Allowed: true, Queries: requestors[0].GetQueries()})
			}
			s.checkRoutes(requestors)
			calls := int(tc.round / tc.every)
			for _, isLost = range []bool{false, true} {
				for range calls {
					<-time.After(tc.every) // on the fake clock
					checks = 0
					if s.checkRoutes(requestors); !isLost && checks > 2*tc.relays/calls {
						t.Errorf("%+v: %d checks in one call", tc, checks)
					}
				}
				for _, r := range requestors[:tc.relays+tc.twins] {
					if r.GetNoRoute() != isLost {
						t.Fatalf("%+v: %s has no route: %v, want %v", tc, r.GetAddress(), r.GetNoRoute(), isLost)
					}
				}
			}
		})
	}
}
