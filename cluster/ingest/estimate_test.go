package ingest

import (
	"context"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func lease4(host byte) *ingestv1.Lease4 {
	return &ingestv1.Lease4{Address: []byte{192, 0, 2, host}, HardwareAddress: []byte{2, 0, 0, 0, 0, host}, Valid: 3600, LinkName: "1", RelayAgentInfo: []byte{2, 1, host}}
}

func upsert4(l *ingestv1.Lease4) *ingestv1.Change {
	return &ingestv1.Change{Change: &ingestv1.Change_Upsert4{Upsert4: l}}
}

func callAs(t *testing.T, addr, source string, epoch uint64, family ingestv1.Family) *feeder {
	f := dial(t, addr)
	f.request(&ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Hello{Hello: &ingestv1.Hello{Source: source, Epoch: epoch, Family: family}}})
	return f
}

// state4 makes the first full statement of a session: a subnet and one lease.
func (f *feeder) state4() { f.t.Helper(); f.list4(false) }

func (f *feeder) list4(all bool) {
	f.t.Helper()
	f.batch(&ingestv1.Batch{Sequence: 1, Content: &ingestv1.Batch_ResyncBegin{ResyncBegin: &ingestv1.ResyncBegin{Links: true, All: all}}})
	link := &ingestv1.Link{Label: "1", Prefixes: []string{"192.0.2.0/24"}, Pools: []string{"192.0.2.5 - 192.0.2.99"}}
	f.changes(2, &ingestv1.Change{Change: &ingestv1.Change_DefineLink{DefineLink: link}}, upsert4(lease4(7)))
	f.batch(resyncEnd(3))
	f.acked(3)
}

// vacancy is that of an address in the pool of state4.
func vacancy(t *testing.T, n *lone, s *Service) binding.Vacancy {
	t.Helper()
	a := netip.MustParseAddr("192.0.2.99")
	set, err := s.AwaitProof(t.Context(), []proof.Key{{Kind: proof.Address, Value: a.AsSlice()}}, 50*time.Millisecond)
	errtest.Must(t, err)
	errtest.Must(t, n.state.Wait(t.Context(), set.Index))
	v := n.StaleView()
	defer v.Release()
	verdict, _ := v.JudgeAddress(set, a, 0, v.Clock())
	return verdict
}

// The feeders in this test do not answer Look requests, so the leader must estimate whether they are up to date.
func TestTheLeaderVouchesWhileAnAgentKeepsUp(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	n := newLone(t)
	s := New(n, n.state, nil, nil, nil)
	addr := serve(t, s)
	ctx, cancel := context.WithCancel(t.Context())
	var following sync.WaitGroup
	defer following.Wait()
	defer cancel()
	following.Go(func() { s.FollowAgents(ctx) })

	agent := callAs(t, addr, "kea4", ingestv1.AgentEpoch(1), ingestv1.Family_FAMILY_IPV4)
	if !agent.welcome().GetTakesIpv4() {
		t.Fatal("the welcome does not take IPv4")
	}
	expect := func(when string, report *ingestv1.Report, want binding.Vacancy) {
		t.Helper()
		waittest.Until(t, when, func() bool {
			if report != nil {
				agent.request(&ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Report{Report: report}})
			}
			return vacancy(t, n, s) == want
		})
	}
	well := &ingestv1.Report{Away: new(false), ResyncAgeMs: new(uint64(1))}
	agent.state4()
	for when, report := range map[string]*ingestv1.Report{
		"it cannot read its server": {Away: new(true)}, "its changes wait": {LagMs: 60_000}, "it is frozen": nil,
	} {
		expect("free before "+when, well, binding.Free)
		expect("in doubt when "+when, report, binding.InDoubt)
	}
	expect("free again", well, binding.Free)
	agent.hangUp()
	expect("in doubt when it has gone", nil, binding.InDoubt)

	agent = callAs(t, addr, "kea4", ingestv1.AgentEpoch(1), ingestv1.Family_FAMILY_IPV4)
	agent.welcome()
	expect("free when it has resumed its session", well, binding.Free)
	agent.hangUp()
	expect("in doubt when it has gone again", nil, binding.InDoubt)

	agent = callAs(t, addr, "kea4", ingestv1.AgentEpoch(2<<16), ingestv1.Family_FAMILY_IPV4)
	agent.welcome()
	agent.request(&ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Report{Report: well}})
	agent.changes(1, upsert4(lease4(8)))
	if agent.acked(1); vacancy(t, n, s) != binding.InDoubt {
		t.Error("the leader vouches for an agent that has started again, and has not stated everything")
	}
	agent.hangUp()
	waittest.Until(t, "the agent has gone", func() bool { return !s.local.has("kea4") })

	command := callAs(t, addr, "kea4", ingestv1.CommandEpoch(1), ingestv1.Family_FAMILY_UNSPECIFIED)
	command.welcome()
	if command.state4(); vacancy(t, n, s) != binding.InDoubt {
		t.Error("after a command has read a server once, its addresses are free")
	}
	retire(t, n, "kea4")
	command = callAs(t, addr, "kea4", ingestv1.CommandEpoch(2<<16), ingestv1.Family_FAMILY_IPV4) // retiring has ended the sessions
	command.welcome()
	if command.list4(true); vacancy(t, n, s) != binding.Free {
		t.Error("after a command has pushed all leases, the source is in doubt")
	}
}

func requireRefusal(t *testing.T, err error, reason, text string) {
	t.Helper()
	s := status.Convert(err)
	if s.Code() != codes.InvalidArgument || !strings.Contains(s.Message(), text) || len(s.Details()) != 1 {
		t.Fatalf("error %v, want InvalidArgument with details that says %q", err, text)
	}
	if info := s.Details()[0].(*errdetails.ErrorInfo); info.GetReason() != reason {
		t.Errorf("reason %s, want %s", info.GetReason(), reason)
	}
}

func TestASessionOfTheOtherFamilyIsRefused(t *testing.T) {
	t.Parallel()
	n := newLone(t)
	addr := serve(t, New(n, n.state, nil, nil, nil))
	six, early := call(t, addr, "kea", 1), callAs(t, addr, "kea", 5, ingestv1.Family_FAMILY_IPV4)
	early.welcome() // the source has no family yet
	six.welcome()
	six.changes(1, upsert(lease(1)))
	six.acked(1)
	const text = `source "kea" has IPv6 leases or links, and a source has one family: feed IPv4 under another source name`
	requireRefusal(t, callAs(t, addr, "kea", 2, ingestv1.Family_FAMILY_IPV4).failed(), ingestv1.RefusalOtherFamily, text)

	early.changes(1, upsert4(lease4(7)))
	requireRefusal(t, early.failed(), ingestv1.RefusalOtherFamily, text)

	wrongFile := call(t, addr, "kea", 3)
	wrongFile.welcome()
	wrongFile.batch(&ingestv1.Batch{Sequence: 1, Content: &ingestv1.Batch_ResyncBegin{ResyncBegin: &ingestv1.ResyncBegin{All: true}}})
	wrongFile.changes(2, upsert4(lease4(7)))
	_ = wrongFile.Send(&ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Batch{Batch: resyncEnd(3)}}) // the session may have ended
	requireRefusal(t, wrongFile.failed(), ingestv1.RefusalOtherFamily, text)

	mixed := call(t, addr, "new", 4)
	mixed.welcome()
	mixed.changes(1, upsert4(lease4(7)), upsert(lease(2)))
	requireRefusal(t, mixed.failed(), ingestv1.RefusalOtherFamily, "feed IPv6 under another source name")
	if n.bindings() != 1 {
		t.Errorf("%d bindings, want the one that was there", n.bindings())
	}
}

func TestBadIPv4LeasesNameTheirField(t *testing.T) {
	for want, spoil := range map[string]func(*ingestv1.Lease4){
		"address: invalid: 16 octets, want 4":             func(l *ingestv1.Lease4) { l.Address = make([]byte, 16) },
		"224.0.0.1 is not an IPv4 unicast address":        func(l *ingestv1.Lease4) { l.Address = []byte{224, 0, 0, 1} },
		"hardware_type: invalid: 256":                     func(l *ingestv1.Lease4) { l.HardwareType = 256 },
		"hardware_address: invalid: 17 octets":            func(l *ingestv1.Lease4) { l.HardwareAddress = make([]byte, 17) },
		"neither a hardware address nor a client-id":      func(l *ingestv1.Lease4) { l.HardwareAddress = nil },
		"option 82 of 511 octets, want at most 510":       func(l *ingestv1.Lease4) { l.RelayAgentInfo = make([]byte, 511) },
		"client-id of 256 octets, want at most 255":       func(l *ingestv1.Lease4) { l.ClientId = make([]byte, 256) },
		"change 0: valid: invalid: valid lifetime 0":      func(l *ingestv1.Lease4) { l.Valid = 0 },
		"change 0: link_name: invalid: link name of 256 ": func(l *ingestv1.Lease4) { l.LinkName = strings.Repeat("x", 256) },
	} {
		l := lease4(7)
		spoil(l)
		var c converter
		if _, err := c.entry(fsm.Session{Source: "a", Epoch: 1, Sequence: 1}, encoded4(t, l), 0); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want one that says %q", err, want)
		}
	}
	l := lease4(7)
	l.RelayAgentInfo = []byte{151, 2, 0, 'a'}
	var c converter
	if _, err := c.entry(fsm.Session{Source: "a", Epoch: 1, Sequence: 1}, encoded4(t, l), 0); err != nil || c.refused != 0 || c.changes[0].Event != binding.Upsert {
		t.Errorf("a lease of a virtual network became %v, %v; want it stored", c.changes, err)
	}
}

func encoded4(t *testing.T, l *ingestv1.Lease4) []byte {
	b, err := proto.Marshal(&ingestv1.Changes{Changes: []*ingestv1.Change{upsert4(l)}})
	errtest.Must(t, err)
	return b
}
