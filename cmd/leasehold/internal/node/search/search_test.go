package search

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/admin"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/policy"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/searchtext"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestMain(m *testing.M) { clustertest.Main(m) }

// rig is the service of a real node.
type rig struct {
	*Service
	t     *testing.T
	nodes *clustertest.Cluster
	epoch uint64
}

func newRig(t *testing.T) *rig {
	c := clustertest.New(t, clustertest.Options{Voters: 1})
	m := c.Member(0)
	r := &rig{Service: NewService(m.Node(), admin.New(m.Node(), m.FSM(), nil, nil, nil, nil), &policy.Store{}, nil), t: t, nodes: c}
	r.scanTime = time.Hour // a busy machine must not cut a search short
	return r
}

func (r *rig) feed(source string, changes ...fsm.Change) {
	r.t.Helper()
	r.epoch++
	entry, err := fsm.AppendChanges(nil, fsm.Session{Source: source, Epoch: r.epoch, Sequence: 1}, changes)
	errtest.Must(r.t, err)
	r.nodes.Until("the changes are applied", func() bool {
		p, err := r.nodes.Leader().Node().Propose(r.t.Context(), entry)
		if err == nil {
			_, err = p.Wait(r.t.Context())
		}
		if err != nil && !errors.Is(err, cluster.ErrNotLeader) && !errors.Is(err, cluster.ErrUnknown) {
			r.t.Fatal(err)
		}
		return err == nil
	})
}

func (r *rig) find(text string) *adminv1.FindResponse {
	r.t.Helper()
	out, err := r.Find(r.t.Context(), &adminv1.FindRequest{Text: text})
	if err != nil {
		r.t.Fatalf("find %q: %v", text, err)
	}
	return out
}

func opt(code uint16, value string) string {
	return string(binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, code), uint16(len(value)))) + value
}

func hostName(labels ...string) string {
	name := "\x01"
	for _, l := range labels {
		name += string([]byte{byte(len(l))}) + l
	}
	return opt(39, name+"\x00")
}

// lease is a lease behind an access node with these options, and a router.
func lease(place, duid, peer, relayOptions, options string) fsm.Change {
	kind := binding.PD
	if !strings.Contains(place, "/") {
		kind, place = binding.NA, place+"/128"
	}
	chain := binding.AppendChain(nil, netip.MustParseAddr("2001:db8:ffff::7"), []binding.Level{
		{HopCount: 1, Link: netip.MustParseAddr("2001:db8:10::1"), Peer: netip.MustParseAddr(peer), Options: []byte(opt(18, "ae4.2107") + opt(53, "\x00\x02\x00\x00\x00\x09bng"))},
		{Link: netip.IPv6Unspecified(), Peer: netip.MustParseAddr(peer), Options: []byte(relayOptions)},
	})
	return fsm.Change{Event: binding.Upsert, Binding: binding.Binding{Kind: kind, Prefix: netip.MustParsePrefix(place),
		DUID: []byte(duid), IAID: 1, Preferred: 1800, Valid: 3600, Chain: chain, Options: []byte(options)}}
}

func released(c fsm.Change) fsm.Change {
	c.Event, c.Reason, c.Binding.Chain, c.Binding.Options = binding.End, binding.Released, nil, nil
	return c
}

const (
	anna = "\x00\x02\x00\x00\x00\x09anna"
	ben  = "\x00\x01\x00\x01\x11\x22\x33\x44\x00\x00\x5e\x00\x53\x0b"
	cleo = "\x00\x02\x00\x00\x00\x09cleo"
	dora = "\x00\x03\x00\x01\x00\x00\x5e\x00\x53\x0d"
)

func (r *rig) feedFour() {
	line := opt(18, "PON 1/3/12:7") + opt(37, "\x00\x00\x0d\xe9line-0048113") + opt(38, "Müller") + opt(79, "\x00\x01\x00\x00\x5e\x00\x53\x2a")
	gone := lease("2001:db8:100:5d00::/56", dora, "fe80::4", opt(18, "pon 9"), "")
	r.feed("kea",
		lease("2001:db8:100:4c00::/56", anna, "fe80::1", line, hostName("CPE-48113", "example")),
		lease("2001:db8:10::4c2a", anna, "fe80::1", line, hostName("CPE-48113", "example")),
		lease("2001:db8:10::b", ben, "fe80::2", opt(18, "\x01\xfe\xca\xfe"), hostName("a\x1b[2J\u202eb")),
		lease("2001:db8:10::c", cleo, "fe80::200:5eff:fe00:530c", "", ""),
		gone)
	r.feed("kea", released(gone))
}

func TestFindTakesWhatPeopleHave(t *testing.T) {
	r := newRig(t)
	r.feedFour()
	for _, tc := range []struct {
		matched string
		duids   []string
		texts   []string
	}{
		{"address", []string{anna}, []string{"2001:db8:10::4c2a", "[2001:DB8:10:0::4C2A]", "2001:db8:10::4c2a/128", "2001:db8:10::4c2a/64", "\ufeff 2001:db8:10::4c2a\r\n"}},
		{"prefix", []string{anna}, []string{"2001:db8:100:4c00::/56", "2001:db8:100:4c07::9", "2001:db8:100:4c10::/64", "2001:db8:100:4000::/52"}},
		{"prefix", []string{dora}, []string{"2001:db8:100:5d00::/56", "2001:db8:100:5d01::1"}},
		{"prefix", []string{anna, dora}, []string{"2001:db8:100::/48"}},
		{"mac", []string{anna}, []string{"00:00:5e:00:53:2a", "00-00-5E-00-53-2A", "0000.5e00.532a", "0000-5e00-532a", "00005e-00532a", "00005E00532A", "0:0:5e:0:53:2a", "00 00 5e 00 53 2a", "00:53:2a"}},
		{"mac", []string{ben}, []string{"0000.5e00.530b"}},
		{"mac", []string{cleo}, []string{"0000.5e00.530c"}},
		{"mac", []string{dora}, []string{"0000.5e00.530d"}},
		{"duid", []string{dora}, []string{"00:03:00:01:00:00:5e:00:53:0d", "0x0003000100005E00530D", "0:3:0:1:0:0:5e:0:53:d"}},
		{"duid", []string{ben}, []string{"11223344"}},
		{"relay-id", []string{anna, ben, cleo, dora}, []string{"000200000009626e67"}},
		{"relay-address", []string{anna, ben, cleo, dora}, []string{"2001:db8:10::1", "2001:db8:ffff::7"}},
		{"host-name", []string{anna}, []string{"cpe-481", "CPE-48113.example.", "113.exam"}},
		{"interface-id", []string{anna}, []string{"pon 1/3/12"}},
		{"interface-id", []string{ben}, []string{"0x01fecafe", "fe:ca:fe"}},
		{"remote-id", []string{anna}, []string{"e-0048", "3561:6c696e652d30303438313133"}},
		{"subscriber-id", []string{anna}, []string{"MÜLLER"}},
		{"", nil, []string{"2001:db8:10::dead", "::", "2001:db8:200::/48", "0000.5e00.5399", "nobody", "192.0.2.1", "cpe.*"}},
	} {
		for _, text := range tc.texts {
			var got []string
			out := r.find(text)
			for _, c := range out.GetClients() {
				if got = append(got, string(c.GetDuid())); c.GetMatched() != tc.matched {
					t.Errorf("%q has matched %s, want %s", text, c.GetMatched(), tc.matched)
				}
			}
			if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(tc.duids))) || out.GetCutShort() != "" {
				t.Errorf("%q, read as %q, finds %q %s, want %q", text, out.GetReadAs(), got, out.GetCutShort(), tc.duids)
			}
		}
	}
	for _, text := range []string{"", " \u200b", "\xff", strings.Repeat("x", searchtext.MaxText+1)} {
		if _, err := r.Find(t.Context(), &adminv1.FindRequest{Text: text}); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%.20q: %v", text, err)
		}
	}
}

func TestClientsAreShownWhole(t *testing.T) {
	r := newRig(t)
	r.feedFour()
	loser := lease("2001:db8:10::c", "\x00\x03\x00\x01\x00\x00\x5e\x00\x53\x0e", "fe80::5", "", "")
	loser.AgeMS = 600_000
	r.feed("other", loser)
	for text, wants := range map[string][]string{
		"2001:db8:10::4c2a": {"host name  CPE-48113.example", "00:00:5e:00:53:2a  from its relay (option 79)", "prefix     2001:db8:100:4c00::/56", "source kea",
			"port (interface-id) PON 1/3/12:7  remote-id line-0048113 (enterprise 3561)  subscriber-id Müller\n  relay      address 2001:db8:ffff::7  link-address 2001:db8:10::1"},
		"2001:db8:10::b": {`"a\x1b[2J\u202eb"`, "0x01fecafe", "00:00:5e:00:53:0b  from its DUID"},
		"0000.5e00.530d": {"none in force", "2001:db8:100:5d00::/56  released at 2", "the client gave it back", "pon 9"},
		"0000.5e00.530e": {"matched by conflict", "from its peer-address", "2001:db8:10::c (client): kea with client 00:02:00:00:00:09:63:6c:65:6f has won over other"},
	} {
		clients := clientinfo.Present(r.find(text))
		if len(clients) != 1 {
			t.Fatalf("%s finds %v", text, clients)
		}
		for _, want := range wants {
			if !strings.Contains(clients[0].String(), want) {
				t.Errorf("%q is missing in\n%v", want, clients[0])
			}
		}
		if b, err := json.Marshal(clients[0]); err != nil || bytes.Contains(b, []byte("null")) || bytes.Contains(b, []byte("\u202e")) {
			t.Errorf("%s, %v", b, err)
		}
	}
}

func TestSearchesAreBounded(t *testing.T) {
	r := newRig(t)
	var many []fsm.Change
	for i := range 2 * maxClients {
		many = append(many, lease(fmt.Sprintf("2001:db8:10::1:%x", i), fmt.Sprint("client ", i), "fe80::1", "", hostName(fmt.Sprint("cpe-1", i), "example")))
		many = append(many, lease(fmt.Sprintf("2001:db8:10::2:%x", i), "greedy", "fe80::1", "", ""))
	}
	r.feed("kea", append(many, lease("2001:db8:10::3", "wanted", "fe80::1", "", hostName("cpe-1", "example")))...)
	if out := r.find("cpe-1"); len(out.GetClients()) != maxClients || out.GetCutShort() != "more than 200 clients match" || string(out.GetClients()[0].GetDuid()) != "wanted" {
		t.Errorf("%d clients, cut short: %q, the first is %q", len(out.GetClients()), out.GetCutShort(), out.GetClients()[0].GetDuid())
	}
	if c := r.find("2001:db8:10::2:0").GetClients()[0]; len(c.GetLeases()) != maxLeases || c.GetLeftOut() != 2*maxClients-maxLeases {
		t.Errorf("%d leases, and %d left out", len(c.GetLeases()), c.GetLeftOut())
	}
	for i := range maxClients {
		r.feed("kea", lease(fmt.Sprintf("2001:db8:10::4:%x", i), fmt.Sprint("large ", i), "fe80::1", opt(18, strings.Repeat("long", 4000)), opt(99, strings.Repeat("x", 4000))))
	}
	if out := r.find("longlong"); proto.Size(out) > 4<<20 || out.GetCutShort() == "" || len(out.GetClients()) == 0 {
		t.Errorf("%d clients in %d octets, cut short: %q", len(out.GetClients()), proto.Size(out), out.GetCutShort())
	}

	r.scanTime = 0
	if out := r.find("cpe-1"); !strings.Contains(out.GetCutShort(), "not all leases") {
		t.Errorf("without time: %v", out)
	}
	r.turn <- struct{}{}
	r.turnWait = time.Millisecond
	if _, err := r.Find(t.Context(), &adminv1.FindRequest{Text: "cpe-1"}); status.Code(err) != codes.Unavailable {
		t.Errorf("during another scan: %v", err)
	}
	if out := r.find("2001:db8:10::3"); len(out.GetClients()) != 1 {
		t.Errorf("an index needs no turn, but has found %v", out)
	}
}

func TestMatchingDoesNotAllocate(t *testing.T) {
	b := lease("2001:db8:10::b", ben, "fe80::2", opt(18, "pon 1/3")+opt(37, "\x00\x00\x00\x01\xff\xfe"), hostName("cpe", "example")).Binding
	c := &binding.Client{DUID: b.DUID, Entries: []binding.Entry{{Prefix: b.Prefix, Chain: b.Chain, Options: b.Options}}}
	for _, text := range []string{"0000.5e00.5399", "x", "2001:db8::/48"} {
		read, _ := searchtext.Read(text)
		m := newMatcher(&read)
		if n := testing.AllocsPerRun(10, func() { m.matchClient(c) }); n > 0 {
			t.Errorf("%s: %v allocations", text, n)
		}
	}
}

// FuzzMatch: clients and relays choose their options, and people their texts.
func FuzzMatch(f *testing.F) {
	f.Add("cpe", []byte(opt(39, "\x00\x40cpe")+opt(37, "\x01")+opt(79, "")), []byte{0})
	f.Add("1:", []byte(opt(39, "")+opt(18, "\x00")), []byte(ben))
	f.Fuzz(func(t *testing.T, text string, options, duid []byte) {
		read, err := searchtext.Read(text)
		if err != nil {
			return
		}
		b := lease("2001:db8::1", string(duid), "fe80::1", string(options), string(options)).Binding
		newMatcher(&read).matchClient(&binding.Client{DUID: duid, Entries: []binding.Entry{{Prefix: b.Prefix, Chain: b.Chain, Options: options}}})
		c := clientinfo.Present(&adminv1.FindResponse{Clients: []*adminv1.FoundClient{{Duid: duid, Leases: []*adminv1.FoundLease{{Binding: &adminv1.Binding{RelayChain: b.Chain}, Options: options}}}}})[0]
		if shown := c.String() + strings.Join(read.Readings(), ""); strings.ContainsAny(shown, "\x00\x1b\r\u202e") {
			t.Errorf("%q", shown)
		}
	})
}

// TestAgeIncludesTheTimeThatTheNodeWasDown: cluster time stands still while all nodes are down, but the copy and its leases grow older.
func TestAgeIncludesTheTimeThatTheNodeWasDown(t *testing.T) {
	const down = 12 * time.Minute
	c := clustertest.New(t, clustertest.Options{Wall: func(int) time.Time { return time.Now().Add(-down) }})
	m, r := c.Leader(), &rig{t: t, nodes: c}
	r.feedFour()
	find := func() *adminv1.FindResponse {
		r.Service = NewService(m.Node(), admin.New(m.Node(), m.FSM(), nil, nil, nil, nil), &policy.Store{}, nil)
		return r.find("2001:db8:10::c")
	}
	left := func(r *adminv1.FindResponse) time.Duration {
		return time.Duration(r.GetClients()[0].GetLeases()[0].GetBinding().GetRemainingValid()) * time.Second
	}
	before := find()
	snapshot, err := m.Node().Snapshot(t.Context(), false)
	errtest.Must(t, err)
	errtest.Must(t, snapshot.Close())
	for _, each := range c.Members() {
		each.Kill()
	}
	m.Start()
	after := find()
	if age := time.Duration(after.GetAgeMs()) * time.Millisecond; !after.GetStale() || age < down-time.Second || age > 2*down {
		t.Errorf("stale %v, age %v, want about %v", after.GetStale(), age, down)
	}
	if left(before)-left(after) < down-2*time.Second {
		t.Errorf("the lease had %v left, and has %v left %v later", left(before), left(after), down)
	}
}

func TestDeletionIsNotDatedAtTheLastRenewal(t *testing.T) {
	const transaction, change = 1000, 9000
	for state, want := range map[binding.State]binding.Time{binding.Released: transaction, binding.Deleted: change} {
		if got := new(answerBuilder).endTime(&binding.Entry{State: state, LastTransaction: transaction, Changed: change}); got != want {
			t.Errorf("%v at %d, want %d", state, got, want)
		}
	}
}
