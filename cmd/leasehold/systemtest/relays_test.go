package systemtest

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// relayScene is a cluster whose one relay is this test.
type relayScene struct {
	*testing.T
	c *localcluster.Cluster
}

const (
	sceneRelayID = "00:03:00:01:02:00:5e:00:53:07"
	sceneRelay   = `,"relays":[{"link":"2001:db8:7::1","peer":"fe80::1","relay_id":"` + sceneRelayID + `"}]`
)

var sceneQuery = requestor.Query{Type: dhcpv6.QueryByRelayID, RelayID: []byte{0, 3, 0, 1, 2, 0, 0x5e, 0, 0x53, 7}, RelayData: true}

func newRelayScene(t *testing.T, nodes int, set ...string) relayScene {
	slowtest.Skip(t)
	t.Parallel()
	return relayScene{t, startCluster(t, nodes, append(set, "active.enabled=true", "active.insecure=true")...)}
}

// push feeds a line for each number from first to before end.
func (s relayScene) push(first, end int, line func(i int) string) {
	s.Helper()
	var lines strings.Builder
	for i := first; i < end; i++ {
		lines.WriteString(line(i) + "\n")
	}
	cmd := exec.CommandContext(clitest.Deadline(s, time.Minute), clitest.Binary(s), "feed", "push", "--source", "kea", "--cluster", strings.Join(s.c.GRPC(), ","))
	cmd.Stdin = strings.NewReader(lines.String())
	if out, err := cmd.CombinedOutput(); err != nil {
		s.Fatalf("%v: %s", err, out)
	}
}

func sceneLease(more string) func(int) string {
	return func(i int) string {
		return fmt.Sprintf(`{"address":"2001:db8:7::1:%x","duid":"00030001020000%06x","iaid":1,"valid":7200%s}`, i, i, more)
	}
}

func sceneConfig() requestor.Config {
	return requestor.Config{ClientID: cli.NewDUID(), Rounds: 1, ReceiveBuffer: 16 << 10}
}

// ask asks one node once, as a relay.
func (s relayScene) ask(node int, q requestor.Query) error {
	return requestor.QueryAny(clitest.Deadline(s, time.Minute), []string{s.c.Nodes[node].LeasequeryTCP}, sceneConfig(), q, func(*requestor.Client) error { return nil })
}

// answered asks until a node answers.
func (s relayScene) answered(node int, q requestor.Query) {
	s.Helper()
	clitest.Until(s, clitest.Deadline(s, time.Minute), "the relay is answered", func() bool { return s.ask(node, q) == nil })
}

// refused asks until the node refuses with a status.
func (s relayScene) refused(q requestor.Query, want dhcpv6.Status) {
	s.Helper()
	clitest.Until(s, clitest.Deadline(s, time.Minute), "the relay is refused", func() bool {
		status, ok := errors.AsType[*requestor.StatusError](s.ask(0, q))
		return ok && status.Status == want
	})
}

// subscribe keeps a subscription at any node until the function that it returns is called.
func (s relayScene) subscribe(q requestor.Query, each func(*requestor.Event) error) (end func()) {
	var servers []string
	for _, n := range s.c.Nodes {
		servers = append(servers, n.LeasequeryTCP)
	}
	ctx, cancel := context.WithCancel(s.Context())
	var watching sync.WaitGroup
	watching.Go(func() {
		_ = requestor.Watch(ctx, servers, requestor.Config{ClientID: cli.NewDUID(), ReceiveBuffer: 16 << 10}, requestor.ActiveQuery{Query: q}, each)
	})
	end = func() { cancel(); watching.Wait() }
	s.Cleanup(end)
	return end
}

// findings returns the findings about relays and counts as they would be in two minutes if nothing more happened, one a line.
func (s relayScene) findings() (lines []string, ok bool) {
	o, err := nodeclient.GetOverview(s.Context(), &cli.AdminCall{Cluster: s.c.GRPC(), Timeout: 30 * time.Second}, 0)
	if err != nil || o.GetRelays().GetCounts() == nil {
		return nil, false
	}
	o.Relays.NowMs += (2 * time.Minute).Milliseconds()
	for _, f := range diagnose.Find(o) {
		if kind, _, _ := strings.Cut(f.GetId(), "-"); slices.Contains([]string{"relay", "leases", "pool", "nobody"}, kind) {
			lines = append(lines, fmt.Sprintf("%s %s %s: %s; %s", f.GetSeverity(), f.GetId(), f.GetSubject(), f.GetTitle(), f.GetEvidence()))
		}
	}
	return lines, true
}

// until waits until there is a finding with all of the texts, or there is none.
func (s relayScene) until(there bool, texts ...string) {
	s.Helper()
	var lines []string
	defer func() {
		if s.Failed() {
			s.Logf("findings:\n%s", strings.Join(lines, "\n"))
		}
	}()
	clitest.Until(s, clitest.Deadline(s, time.Minute), fmt.Sprintf("a finding with %q: %t", texts, there), func() (ok bool) {
		lines, ok = s.findings()
		return ok && there == slices.ContainsFunc(lines, func(line string) bool {
			return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) })
		})
	})
}

func (s relayScene) healthy() {
	s.Helper()
	s.until(false, "warning ")
	s.until(false, "critical ")
}

func (s relayScene) says(want string, args ...string) string {
	s.Helper()
	return untilSaid(s.T, s.c, 0, want, args...)
}

// fails waits until `leasehold relays NAME` prints the wanted text and exits with status 1. That status means that the relay may not get all of its leases.
func (s relayScene) fails(want, name string) string {
	s.Helper()
	return untilSaid(s.T, s.c, 1, want, "relays", name)
}

func TestRelayThatMayNotAsk(t *testing.T) {
	s := newRelayScene(t, 1, "requestors=[]")
	s.push(0, 10, sceneLease(sceneRelay))
	s.until(true, "critical nobody-allowed")
	s.refused(sceneQuery, dhcpv6.StatusNotAllowed)
	s.until(true, "note relay-unknown", "::1 asks", "relay of 10 leases")
	s.says("not in the policy", "relays")
	s.fails("leasehold relays add relay---1 ::1", "::1")

	s.says("version", "relays", "add", "bng-7", "2001:db8::7", "--relay-id", sceneRelayID)
	s.until(true, "note relay-never-asked", "bng-7")
	s.healthy()
	s.says("leasehold relays add bng-7 ::1", "relays", "bng-7")
	s.says("version", "relays", "add", "bng-7", "::1")
	s.until(false, "relay-unknown")
	s.until(false, "relay-never-asked")
	s.says("has got nothing yet. Make it ask again", "relays", "bng-7")
	s.says("version", "relays", "add", "bng-8", "2001:db8::8")
	s.says("open port 547", "relays", "bng-8")

	reconfigure(t, s.c.Nodes[0], "", "requestors=[{name: few, prefixes: ['::1/128'], query_types: [address]}]")
	s.refused(sceneQuery, dhcpv6.StatusNotAllowed)
	s.until(true, "critical relay-refused bng-7", "may not use")
	reconfigure(t, s.c.Nodes[0], "", "requestors=[]")
	s.answered(0, sceneQuery)
	s.healthy()
	s.says("bng-7: no step fails", "relays", "bng-7")
	s.says(`"type":"relay-id","value":"`+sceneRelayID+`","end":"complete","status":"Success","leases":10,"complete":true`, "relays", "--json")

	s.answered(0, requestor.Query{Type: dhcpv6.QueryByAddress, Address: netip.MustParseAddr("2001:db8:7::1:1")})
	s.says("bulk by address 2001:db8:7::1:1", "relays")
	clitest.Until(t, clitest.Deadline(t, time.Minute), "an answer over UDP", func() bool {
		q := requestor.Query{Type: dhcpv6.QueryByAddress, Address: netip.MustParseAddr("2001:db8:7::1:1")}
		return requestor.QueryUDP(t.Context(), []string{s.c.Nodes[0].LeasequeryUDP}, sceneConfig(), q, func(*requestor.Client) error { return nil }) == nil
	})
	s.says("udp by address", "relays", "bng-7")
}

func TestRelayThatGetsTooLittle(t *testing.T) {
	s := newRelayScene(t, 1)
	s.push(0, 420, sceneLease(sceneRelay))
	s.says("version", "relays", "add", "bng-7", "::1")

	clitest.Until(t, clitest.Deadline(t, time.Minute), "query names the cause", func() bool {
		cmd := exec.CommandContext(t.Context(), clitest.Binary(t), "query", "relay-id", "0003000102005e005308", "--server", s.c.Nodes[0].LeasequeryTCP)
		cmd.Env = append(os.Environ(), cli.ClusterVariable+"="+s.c.Nodes[0].GRPC)
		out, _ := cmd.CombinedOutput()
		return cmd.ProcessState.ExitCode() == 3 && strings.Contains(string(out), "leases have these relay-ids: "+sceneRelayID+" (420 leases)")
	})
	s.says("(trial)", "relays")
	s.healthy()

	wrong := sceneQuery
	wrong.RelayID = []byte{0, 3, 0, 1, 2, 0, 0x5e, 0, 0x53, 8}
	s.answered(0, wrong)
	s.until(true, "warning relay-empty bng-7", sceneRelayID+" (420 leases)")
	s.fails("bng-7: step 5 fails [relay-empty]", "bng-7")
	plain := sceneQuery
	plain.RelayData = false
	s.answered(0, plain)
	s.until(true, "note relay-data-unasked", "bng-7")
	s.healthy()
	s.answered(0, sceneQuery)
	s.until(false, "relay-data-unasked")

	s.push(420, 520, sceneLease(""))
	s.says("100 of 520 leases have no relay data", "relays")
	s.until(true, "warning leases-no-relay-data", "100 of 520")
	s.fails("bng-7: step 2 fails [leases-no-relay-data]", "bng-7")
	s.push(420, 520, sceneLease(sceneRelay))
	s.says("\n0 of 520 leases", "relays")
	s.healthy()

	s.push(0, 200, func(i int) string { return fmt.Sprintf(`{"change":"end","address":"2001:db8:7::1:%x"}`, i) })
	s.says("\n0 of 320 leases", "relays")
	s.until(true, "leases-falling bng-7", "520 within the last ten minutes, 320 now")
	s.until(true, "leases-falling kea")
	s.push(600, 800, sceneLease(sceneRelay))
	s.says("\n0 of 520 leases", "relays")
	s.healthy()

	pool := func(bits int) func(int) string {
		return func(int) string {
			return fmt.Sprintf(`{"change":"link","link":"harbour","prefixes":["2001:db8:7::/64"],"pools":["2001:db8:8000::/%d"]}`, bits)
		}
	}
	s.push(0, 1, pool(52))
	s.push(0, 15, func(i int) string {
		return fmt.Sprintf(`{"prefix":"2001:db8:8000:%x00::/56","duid":"00030001020001%06x","iaid":1,"valid":7200%s}`, i, i, sceneRelay)
	})
	s.says("93 %", "relays", "bng-7")
	s.until(true, "warning pool-full 2001:db8:7::/64")
	s.says("93 % (15 of 16 prefixes)", "links")
	s.push(0, 1, pool(51))
	s.says("46 %", "relays", "bng-7")
	s.healthy()
}

func TestRelayThatIsSlowOrGone(t *testing.T) {
	const leases = 20000 // more than the buffers of a connection take
	s := newRelayScene(t, 1, "bulk.max_connections=1", "bulk.max_waiting=0")
	s.says("version", "relays", "add", "bng-7", "::1")
	reading := make(chan struct{})
	read := sync.OnceFunc(func() { close(reading) })
	unsubscribe := s.subscribe(sceneQuery, func(*requestor.Event) error { <-reading; return nil })
	t.Cleanup(read)
	s.says("node1, delay", "relays")
	s.push(0, leases, sceneLease(sceneRelay))
	s.until(true, "warning relay-behind bng-7")
	read()
	s.healthy()

	s.answered(0, sceneQuery) // the subscription leaves the only place to queries
	release := make(chan struct{})
	stop := sync.OnceFunc(func() { close(release) })
	var holding sync.WaitGroup
	defer holding.Wait()
	defer stop()
	held := make(chan struct{})
	hold := sync.OnceFunc(func() { close(held) })
	holding.Go(func() {
		defer hold()
		conn, err := requestor.Dial(t.Context(), s.c.Nodes[0].LeasequeryTCP, sceneConfig())
		if err == nil {
			defer conn.Close()
			err = conn.Query(t.Context(), sceneQuery, func(*requestor.Client) error { hold(); <-release; return nil })
		}
		if err != nil {
			t.Errorf("the answer that is read slowly: %v", err)
		}
	})
	<-held
	clitest.Until(t, clitest.Deadline(t, time.Minute), "a second connection is refused", func() bool { return s.ask(0, sceneQuery) != nil })
	s.until(true, "critical relay-limit bng-7", "bulk.max_connections")
	reconfigure(t, s.c.Nodes[0], "", "bulk.max_connections=10")
	stop()
	holding.Wait()
	s.answered(0, sceneQuery)
	s.healthy()

	unsubscribe()
	s.until(true, "warning relay-gone bng-7")
	s.subscribe(sceneQuery, func(*requestor.Event) error { return nil })
	s.healthy()

	enough := errors.New("the relay restarts")
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the relay stops reading", func() bool {
		conn, err := requestor.Dial(t.Context(), s.c.Nodes[0].LeasequeryTCP, sceneConfig())
		errtest.Must(t, err)
		defer conn.Close()
		return errors.Is(conn.Query(t.Context(), sceneQuery, func(*requestor.Client) error { return errors.Join(enough, conn.Close()) }), enough)
	})
	s.until(true, "critical relay-cut-off bng-7")
	s.answered(0, sceneQuery)
	s.healthy()
}

func TestRelaysAreJoinedOverNodesThatRestart(t *testing.T) {
	s := newRelayScene(t, 3)
	s.push(0, 10, sceneLease(sceneRelay))
	s.says("version", "relays", "add", "bng-7", "::1")
	wrong := sceneQuery
	wrong.RelayID = []byte{0, 3, 0, 1, 9}
	s.answered(2, wrong)
	s.until(true, "warning relay-empty bng-7", "at node3")
	errtest.Must(t, errors.Join(s.c.Nodes[0].Stop(time.Minute), s.c.Nodes[0].Start(), s.c.Nodes[0].AwaitReady(clitest.Deadline(t, time.Minute))))
	// The restart of node1 must not clear the warning, because node1 would have given the same empty answer.
	s.until(true, "warning relay-empty bng-7", "at node3")
	s.answered(1, sceneQuery)
	s.subscribe(sceneQuery, func(*requestor.Event) error { return nil })
	clitest.Until(t, clitest.Deadline(t, time.Minute), "node3 learns of the answer", func() bool {
		_, out, _ := clitest.Run(t, "relays", "--cluster", s.c.Nodes[2].GRPC)
		return strings.Contains(out, ", delay")
	})
	s.healthy()
	for _, n := range s.c.Nodes[:2] { // node3 keeps the failure, and node2 forgets what made it good
		errtest.Must(t, n.Stop(time.Minute))
		s.healthy()
		errtest.Must(t, n.Start())
		errtest.Must(t, n.AwaitReady(clitest.Deadline(t, time.Minute)))
		s.healthy()
	}
	errtest.Must(t, s.c.Nodes[0].Kill())
	errtest.Must(t, s.c.Nodes[1].Kill())
	if said := s.fails("node2 does not answer", "bng-7"); !strings.Contains(said, "00:03:00:01:09") {
		t.Errorf("without a quorum, what node3 was asked is missing:\n%s", said)
	}
}

func TestRelaysWithTLS(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	const customer = "2001:db8:1000::1001"
	r := newRevoking(t)
	for _, args := range []string{"reader grafana", "support desk", "requestor bng-7"} {
		r.issue(strings.Fields(args)...)
	}
	at := r.GRPC()
	r.run("alice", at, "version", "relays", "add", "bng-7", "::1")
	ask := func(files starttls.ClientFiles) error {
		client, err := starttls.NewClient(files)
		errtest.Must(t, err)
		config := sceneConfig()
		config.TLS = client
		q := requestor.Query{Type: dhcpv6.QueryByAddress, Address: netip.MustParseAddr(customer)}
		return requestor.QueryAny(clitest.Deadline(t, time.Minute), []string{r.Nodes[0].LeasequeryTCP}, config, q, nil)
	}
	errtest.Must(t, r.AwaitReady(clitest.Deadline(t, time.Minute)))
	clitest.Until(t, clitest.Deadline(t, time.Minute), "a handshake with a certificate of the wrong authority fails", func() bool {
		err := ask(starttls.ClientFiles{CA: r.path("ca.pem"), Certificate: r.path("alice.pem"), Key: r.path("alice.key")})
		_, out, _ := clitest.Run(t, "doctor", "--cluster", at[0], "--cluster-cert", r.path("alice.pem"), "--cluster-key", r.path("alice.key"), "--cluster-ca", r.path("cluster-ca.pem"))
		return err != nil && strings.Contains(out, "CRITICAL: bng-7 is refused [relay-refused]")
	})
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the relay is answered", func() bool {
		status, ok := errors.AsType[*requestor.StatusError](ask(starttls.ClientFiles{CA: r.path("ca.pem"), Certificate: r.path("bng-7.pem"), Key: r.path("bng-7.key")}))
		return ok && status.Status == dhcpv6.StatusNotConfigured // the cluster has no links
	})
	r.run("alice", at, "its last query was accepted", "relays", "bng-7")
	r.run("desk", at[1:], `"value":"`+customer, "relays", "--json")
	r.run("grafana", at[1:], `"type":"address","value":"","end":"refused","status":"NotConfigured","leases":0`, "relays", "--json") // nor in a reason
}
