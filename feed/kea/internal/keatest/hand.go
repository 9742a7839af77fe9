package keatest

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/kea/internal/sender"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// InOneNetwork are prefixes that Kea takes for different ones, and routers do not.
var InOneNetwork = []string{"2001:db8:1::/56", "2001:db8:1:10::/56", "2001:db8:1:20::/56"}

// Hand is a Server whose inputs do not run: the test passes their messages to the sender.
type Hand struct {
	*kea.Server
	t       *testing.T
	Now     time.Time
	Sink    *ClusterSink
	Running *sender.Run
	Asker   *pages.Asker
}

// NewHand returns a hand with Kea's command API, and with a lease file if followed is true.
func NewHand(t *testing.T, followed bool) *Hand { return NewHandOf(t, IdleConfig(followed, true)) }

// IdleConfig has inputs that must not be run.
func IdleConfig(file, api bool) kea.ServerConfig {
	config := kea.ServerConfig{Push: IdleListener{}}
	if file {
		config.Leases = "x"
	}
	if api {
		config.Control = new(kea.Control)
		config.Control.Family.Set(scan.IPv6) // else the sender would ask it for the subnets of DHCPv4
	}
	return config
}

// NewHandOf returns a Hand with this configuration.
func NewHandOf(t *testing.T, config kea.ServerConfig) *Hand {
	h := &Hand{t: t, Now: time.Unix(SomeCLTT, 0)}
	h.Tick()
	config = WithClock(config, func() time.Time { return h.Now })
	var err error
	h.Server, err = kea.NewServer(config)
	errtest.Must(t, err)
	h.Sink, h.Asker = NewClusterSink(*clockIn(&config)), Sender(h.Server).Asker.(*pages.Asker)
	h.Running = Sender(h.Server).NewRun(t.Context(), h.Sink)
	return h
}

// NextQuestion returns the oldest question that waits for Kea.
func (h *Hand) NextQuestion() (q pages.Lookup, ok bool) {
	if waiting := h.Asker.Waiting(); len(waiting) > 0 {
		return waiting[0], true
	}
	return q, false
}

// Tick advances the clock by a millisecond, and returns the time.
func (h *Hand) Tick() time.Time {
	h.Now = h.Now.Add(time.Millisecond)
	return h.Now
}

// Say passes a message of an input to the sender.
func (h *Hand) Say(from merge.Role, m input.Message) {
	h.t.Helper()
	h.Tick()
	errtest.Must(h.t, h.Running.Handle(h.t.Context(), from, m))
}

// Push passes pushed rows to the sender.
func (h *Hand) Push(r ...record.Row) {
	h.t.Helper()
	Receiver(h.Server).Put(r, 0, h.Tick(), 1)
	errtest.Must(h.t, h.Running.SendPushes(h.t.Context()))
	h.Running.ReleasePushes()
}

// Holds checks which of the leases 1, 2, … the cluster has.
func (h *Hand) Holds(want ...int) {
	h.t.Helper()
	var got []int
	for p := range h.Sink.Seen().Leases {
		a := p.Addr().As16()
		got = append(got, int(a[15]))
	}
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		h.t.Errorf("leases (-want +got):\n%s", diff)
	}
}

// SomeCLTT is the time at which a Hand begins, in seconds.
const SomeCLTT = 1795424694

// LeaseRow returns a client's lease of 2001:db8::1.
func LeaseRow(client byte, cltt int64) record.Row {
	r := Numbered(int(client), cltt)
	r.Prefix = netip.MustParsePrefix("2001:db8::1/128")
	return r
}

// Numbered returns the lease of the i-th address to the i-th client.
func Numbered(i int, cltt int64) record.Row {
	prefix := netip.MustParsePrefix(fmt.Sprintf("2001:db8::%x/128", i))
	return record.Row{Prefix: prefix, Kind: binding.NA, DUID: []byte{0, 3, byte(i)}, IAID: 7, Valid: 7200, Preferred: 3600, Expire: cltt + 7200, Subnet: []byte("1")}
}

// Client is whose lease of the network the cluster has; -1: nobody's.
func (h *Hand) Client() int {
	l := h.Sink.Seen().Leases[netip.MustParsePrefix(InOneNetwork[0])].Lease
	if l == nil {
		return -1
	}
	return int(l.GetDuid()[2])
}
