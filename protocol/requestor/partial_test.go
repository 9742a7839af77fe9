package requestor

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	lq "github.com/leasehold/leasehold/protocol/leasequery/leasequerytest"
)

// alone is a partial answer with so many clients.
func alone(clients int, announced bool) func(dhcpv6.TransactionID) []dhcpv6.Message {
	status := func(s dhcpv6.Status) []byte {
		return lq.Opt(13, lq.U16(int(s)), []byte(wording.PartialAnswer+": no majority"))
	}
	return func(id dhcpv6.TransactionID) []dhcpv6.Message {
		messages := part(0, clients)(id)
		if announced {
			messages[0].Options = append(messages[0].Options, status(dhcpv6.StatusSuccess)...)
		}
		return append(messages, message(dhcpv6.MessageLeasequeryDone, id, status(dhcpv6.StatusQueryTerminated)))
	}
}

// endsWithSuccess is a partial answer of a node with a long read.max_staleness.
func endsWithSuccess(clients int) func(dhcpv6.TransactionID) []dhcpv6.Message {
	return func(id dhcpv6.TransactionID) []dhcpv6.Message {
		mark, messages := lq.Opt(13, lq.U16(0), []byte(wording.PartialAnswer)), whole(0, clients)(id)
		messages[0].Options = append(messages[0].Options, mark...)
		if clients > 0 {
			messages[len(messages)-1] = message(dhcpv6.MessageLeasequeryDone, id, mark)
		}
		return messages
	}
}

func TestPartialAnswers(t *testing.T) {
	for name, tc := range map[string]struct {
		a, b, c        act
		accept, stream bool
		clients        int
		err            error
		took           time.Duration
	}{
		"not asked for":                   {a: once(alone(2, false)), err: ErrPartialAnswer},
		"the largest":                     {a: once(alone(2, false)), b: once(alone(4, true)), c: once(alone(3, false)), accept: true, clients: 4, err: ErrPartialAnswer},
		"a complete one wins":             {a: once(alone(4, false)), b: once(whole(0, 2)), accept: true, clients: 2},
		"one that is cut off is none":     {a: once(terminated(0, 2, dhcpv6.StatusQueryTerminated)), accept: true, err: ErrIncomplete},
		"success, not asked for":          {a: once(endsWithSuccess(2)), err: ErrPartialAnswer},
		"success, accepted":               {a: once(endsWithSuccess(2)), accept: true, clients: 2, err: ErrPartialAnswer},
		"success, empty":                  {a: once(endsWithSuccess(0)), err: ErrPartialAnswer},
		"success, empty and accepted":     {a: once(endsWithSuccess(0)), accept: true, err: ErrPartialAnswer},
		"success loses to a complete one": {a: once(endsWithSuccess(4)), b: once(whole(0, 2)), accept: true, clients: 2},
		"an announced one is not read": {
			a: act{replies: answers(alone(4, true)), after: time.Second, stops: 2}, b: once(whole(0, 2)), stream: true, clients: 2, took: time.Second,
		},
		"a late one holds nobody up": {
			a: act{replies: answers(alone(4, false)), after: 4 * time.Second, stops: 2}, b: act{silent: true}, c: once(whole(0, 2)),
			clients: 2, took: 2 * DefaultPatience,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				config, began := newScripted(t, map[string][]act{"a": {tc.a}, "b": {tc.b}, "c": {tc.c}}).config(), time.Now()
				config.Rounds, config.AcceptPartial, config.Stream = 1, tc.accept, tc.stream
				var got []int
				err := QueryAny(t.Context(), []string{"a", "b", "c"}, config, Query{Type: dhcpv6.QueryByRelayID, RelayID: ownID}, collect(&got))
				if !errors.Is(err, tc.err) || !slices.Equal(got, upTo(tc.clients)) || time.Since(began) != tc.took {
					t.Errorf("clients %v and error %v after %v", got, err, time.Since(began))
				}
			})
		})
	}
}

func TestAnUnwatchedAnswerIsHandedOverAndFinal(t *testing.T) {
	for _, clients := range []int{0, 3} {
		for _, stream := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				unwatched := func(id dhcpv6.TransactionID) []dhcpv6.Message {
					messages, status := whole(0, clients)(id), dhcpv6.StatusQueryTerminated
					if clients > 0 {
						status = dhcpv6.StatusSuccess
						messages[clients] = message(dhcpv6.MessageLeasequeryDone, id, lq.Opt(13, lq.U16(0), []byte(wording.Unwatched)))
					}
					messages[0].Options = append(messages[0].Options, lq.Opt(13, lq.U16(int(status)), []byte(wording.Unwatched))...)
					return messages
				}
				config, marked := newScripted(t, map[string][]act{"a": {once(unwatched)}, "b": {once(whole(0, 1))}}).config(), 0
				config.Stream = stream
				err := QueryAny(t.Context(), []string{"a", "b"}, config, Query{Type: dhcpv6.QueryByRelayID, RelayID: ownID}, func(c *Client) error {
					if c.Unwatched {
						marked++
					}
					return nil
				})
				if !errors.Is(err, ErrUnwatched) || errors.Is(err, ErrPartialAnswer) || marked != clients {
					t.Errorf("%d clients, stream %v: %d are marked, and the error is %v", clients, stream, marked, err)
				}
			})
		}
	}
}
