package requestor

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// How servers end what they have to say on a connection, and how many connections three queries take then.
func TestConnectionsAreKept(t *testing.T) {
	two, none := whole(0, 2), whole(0, 0)
	for name, tc := range map[string]struct {
		acts  []act
		dials int
		found []int
	}{
		"it stays":                    {[]act{once(two, two, none)}, 1, []int{0, 1, 0, 1}},
		"it closes behind each":       {[]act{once(two), once(two), once(none)}, 3, []int{0, 1, 0, 1}},
		"it closes behind a refusal":  {[]act{once(two, status(dhcpv6.StatusNotConfigured)), once(two)}, 2, []int{0, 1, 0, 1}},
		"it answers only one on each": {[]act{{replies: once(two).replies, silent: true}, once(two), once(none)}, 3, []int{0, 1, 0, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScripted(t, map[string][]act{"a": tc.acts})
				config := s.config()
				config.Tolerant, config.Rounds, config.Keep = true, 1, new(Connections)
				errtest.Must(t, config.Keep.Reach(t.Context(), "a", config))
				var got []int
				for range 3 {
					err := QueryAny(t.Context(), []string{"a"}, config, everything, collect(&got))
					if refused, ok := errors.AsType[*AttemptsError](err); err != nil && (!ok || !refused.Refused()) {
						t.Error(err)
					}
				}
				if err := config.Keep.Close(); err != nil {
					t.Error(err)
				}
				if diff := cmp.Diff(tc.found, got); diff != "" || len(s.log) != tc.dials {
					t.Errorf("%d connections, want %d; clients (-want +got):\n%s", len(s.log), tc.dials, diff)
				}
			})
		})
	}
}
