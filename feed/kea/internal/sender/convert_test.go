package sender_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// delegated is the lease of one of these prefixes, each of another client.
func delegated(i int, cltt int64) record.Row {
	r := keatest.LeaseRow(byte(i), cltt)
	r.Prefix, r.Kind = netip.MustParsePrefix(keatest.InOneNetwork[i]), binding.PD
	return r
}

// TestLeasesOfOneNetwork: whatever becomes of the leases, and however Kea tells of it, the cluster has the one in force that was renewed last.
func TestLeasesOfOneNetwork(t *testing.T) {
	slowtest.Skip(t)
	for name, followed := range map[string]bool{"lease file": true, "push": false} {
		t.Run(name, func(t *testing.T) {
			rapid.Check(t, func(rt *rapid.T) {
				h, leases := keatest.NewHand(t, followed), make([]*record.Row, len(keatest.InOneNetwork))
				tell := func(r record.Row) {
					if followed {
						h.Say(merge.Journal, input.Changes{Rows: []record.Row{r}})
					} else {
						h.Push(r)
					}
				}
				var story []string
				for range rapid.IntRange(2, 20).Draw(rt, "steps") {
					h.Now = h.Now.Add(time.Duration(rapid.IntRange(60, 3000).Draw(rt, "seconds")) * time.Second)
					i := rapid.IntRange(0, len(leases)-1).Draw(rt, "lease")
					deed := rapid.SampledFrom([]string{"grant", "grant", "release", "list", "pass"}).Draw(rt, "deed")
					story = append(story, fmt.Sprint(h.Now.Unix()-keatest.SomeCLTT, " ", deed, " ", i))
					for j, l := range leases {
						if l != nil && l.Expire <= h.Now.Unix() {
							leases[j] = nil // Kea tells nothing of that
						}
					}
					switch deed {
					case "grant":
						r := delegated(i, h.Now.Unix())
						leases[i] = &r
						tell(r)
					case "release":
						if leases[i] != nil {
							r := *leases[i]
							r.State, leases[i] = record.StateReleased, nil
							tell(r)
						}
					case "list":
						var rows []record.Row
						for _, j := range rapid.Permutation([]int{0, 1, 2}).Draw(rt, "order") {
							if leases[j] != nil {
								rows = append(rows, *leases[j])
							}
						}
						h.Say(merge.Lister, &input.Begin{})
						h.Say(merge.Lister, input.Snapshot{Rows: rows, Asked: h.Tick()})
						h.Say(merge.Lister, input.End{})
					}
					tell(keatest.Numbered(9, h.Now.Unix())) // somebody else's
					want, renewed := -1, int64(0)
					for j, l := range leases {
						if l != nil && l.Transaction() > renewed {
							want, renewed = j, l.Transaction()
						}
					}
					if got := h.Client(); want >= 0 && got != want { // the cluster knows by itself when the last one has run out
						rt.Fatalf("the cluster has the lease of client %d, want %d, after\n%s", got, want, strings.Join(story, "\n"))
					}
				}
			})
		})
	}
}

// TestLeasesOfOneNetworkInAList: Kea lists them in the order of their addresses, and tells in no other way that one has ended.
func TestLeasesOfOneNetworkInAList(t *testing.T) {
	for _, newer := range []int{0, 1} {
		h := keatest.NewHand(t, false)
		renewed := []record.Row{delegated(0, keatest.SomeCLTT), delegated(1, keatest.SomeCLTT)}
		renewed[newer] = delegated(newer, keatest.SomeCLTT+9)
		for _, tc := range []struct {
			rows []record.Row
			want int
		}{{renewed, newer}, {renewed, newer}, {renewed[1-newer : 2-newer], 1 - newer}} {
			h.Now = h.Now.Add(time.Minute)
			h.Say(merge.Lister, &input.Begin{})
			rows, before := slices.Clone(tc.rows), h.Sink.Changes.Load()
			record.NewestFirst(rows)
			h.Say(merge.Lister, input.Snapshot{Rows: rows, Asked: h.Tick()})
			h.Say(merge.Lister, input.End{})
			if got := h.Client(); got != tc.want || h.Sink.Changes.Load() != before+1 {
				t.Errorf("the cluster has the lease of client %d, want %d, of %d in the list, after %d changes", got, tc.want, len(tc.rows), h.Sink.Changes.Load()-before)
			}
		}
	}
}

// TestOlderLeaseIsAskedFor: it has no bits behind its length, and nobody knew that there would be another one.
func TestOlderLeaseIsAskedFor(t *testing.T) {
	h := keatest.NewHand(t, true)
	released := delegated(1, keatest.SomeCLTT)
	released.State = record.StateReleased
	h.Say(merge.Journal, input.Changes{Rows: []record.Row{delegated(0, keatest.SomeCLTT-9), keatest.Numbered(9, keatest.SomeCLTT), delegated(1, keatest.SomeCLTT), released}})
	if q, ok := h.NextQuestion(); ok {
		t.Errorf("Kea is asked for %v, which is known", q.Prefix)
	}
	other := delegated(0, keatest.SomeCLTT-9)
	other.Prefix = netip.MustParsePrefix("2001:db8:2::/56")
	h = keatest.NewHand(t, true)
	h.Say(merge.Journal, input.Changes{Rows: []record.Row{delegated(0, keatest.SomeCLTT-9), other, delegated(1, keatest.SomeCLTT), released}})
	q, ok := h.NextQuestion()
	if !ok || q.Prefix.String() != keatest.InOneNetwork[0] {
		t.Fatalf("Kea is asked for %v, %v", q.Prefix, ok)
	}
	row := delegated(0, keatest.SomeCLTT-9)
	errtest.Must(t, h.Running.Handle(t.Context(), merge.Nobody, input.Answer{Question: q.Question, Row: &row, Asked: h.Tick()}))
	if got := h.Client(); got != 0 {
		t.Errorf("the cluster has the lease of client %d", got)
	}
	h = keatest.NewHandOf(t, keatest.IdleConfig(true, false)) // nobody can be asked
	h.Say(merge.Journal, input.Changes{Rows: []record.Row{delegated(0, keatest.SomeCLTT-9), other, delegated(1, keatest.SomeCLTT), released}})
	if len(h.Running.Journal.Requests) != 1 {
		t.Error("the lease file is not read again")
	}
}

// TestLeasesOfOneNetworkInTheFile: the order of the lines does not matter, and others may be between. When the newest lease ends, the cluster
// gets the one before.
func TestLeasesOfOneNetworkInTheFile(t *testing.T) {
	now := time.Now().Unix()
	line := func(i int, valid string) string {
		return keatest.SampleRow(map[string]string{"address": strings.TrimSuffix(keatest.InOneNetwork[i], "/56"), "duid": fmt.Sprintf("00:03:%02x", i), "lease_type": "2",
			"prefix_len": "56", "valid_lifetime": valid, "expire": fmt.Sprint(now + 7000 + int64(i))})
	}
	elsewhere := keatest.SampleRow(map[string]string{"address": "2001:db8:2::", "lease_type": "2", "prefix_len": "56", "expire": fmt.Sprint(now + 7000)})
	network := netip.MustParsePrefix(keatest.InOneNetwork[0])
	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			text := keatest.SampleHeader
			for _, i := range order {
				text += line(i, "7200") + elsewhere
			}
			once, _, _ := keatest.ReadText(t, text, time.Unix(now, 0))
			if got := keatest.ByAddress(t, once.Leases)["2001:db8:1::"]; len(once.Leases) != 2 || got.GetDuid()[2] != 2 {
				t.Errorf("read once: %v", once.Leases)
			}
			path := keatest.WriteFile(t, "kea-leases6.csv", text)
			r := keatest.Start(t, kea.ServerConfig{Leases: path})
			for client := 2; client >= 0; client-- {
				err := r.Sink.Has(r.Ctx, func() bool {
					l := r.Sink.Seen().Leases[network].Lease
					return r.Sink.Seen().Resyncs > 0 && l != nil && int(l.GetDuid()[2]) == client
				})
				if err != nil {
					t.Fatalf("the cluster does not get the lease of client %d: %v", client, err)
				}
				keatest.AppendText(t, path, line(client, "0"))
			}
		})
	}
}

// TestNewerLeaseOfANetworkRunsOut: Kea tells nothing of that, and the cluster gets the older one at once.
func TestNewerLeaseOfANetworkRunsOut(t *testing.T) {
	slowtest.Skip(t)
	now := time.Now().Unix()
	line := func(i int, valid int64) string {
		return keatest.SampleRow(map[string]string{"address": strings.TrimSuffix(keatest.InOneNetwork[i], "/56"), "duid": fmt.Sprintf("00:03:%02x", i), "lease_type": "2",
			"prefix_len": "56", "valid_lifetime": fmt.Sprint(valid), "expire": fmt.Sprint(now + valid - 100 + 100*int64(i))})
	}
	r := keatest.Start(t, kea.ServerConfig{Leases: keatest.WriteFile(t, "kea-leases6.csv", keatest.SampleHeader+line(0, 7200)+line(1, 3))})
	for _, client := range []int{1, 0} {
		err := r.Sink.Has(r.Ctx, func() bool {
			l := r.Sink.Seen().Leases[netip.MustParsePrefix(keatest.InOneNetwork[0])].Lease
			return l != nil && int(l.GetDuid()[2]) == client
		})
		if err != nil {
			t.Fatalf("the cluster does not get the lease of client %d: %v", client, err)
		}
	}
}
