package systemtest

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// TestFindingsAboutAKeaFile runs the real agent on files as Kea writes them.
func TestFindingsAboutAKeaFile(t *testing.T) {
	t.Parallel()
	c, dir := startCluster(t, 1), t.TempDir()
	write := func(name, text string) { errtest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)) }
	const kea = `{"Dhcp6": {"store-extended-info": %t, "lease-database": {"type": "memfile", "name": %q}, "subnet6": [{"id": 1, "subnet": "2001:db8:1000::/64"}]}}`
	leases := "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,user_context,hwtype,hwaddr_source,pool_id\n" +
		fmt.Sprintf("2001:db8:1000::1,%s,7200,%d,1,3600,0,1,128,0,0,,,0,,,,0\n", clientDUID(1), time.Now().Unix()+7200)
	write("kea.conf", fmt.Sprintf(kea, false, filepath.Join(dir, "leases.csv")))
	write("leases.csv", leases+"2001:db8:1000::2,no DUID,7200,0,1,3600,0,1,128,0,0,,,0,,,,0\n")
	run := func(more string) (stop func()) {
		write("feed.yaml", fmt.Sprintf("cluster: [%q]\nhttp: {listen: ''}\nsources: [{name: kea, kea: {leases: leases.csv, config: kea.conf%s}}]\n", c.Nodes[0].GRPC, more))
		cmd := exec.Command(clitest.Binary(t), "feed", "--config", filepath.Join(dir, "feed.yaml"))
		errtest.Must(t, cmd.Start())
		stop = sync.OnceFunc(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
		t.Cleanup(stop)
		return stop
	}
	desk := patient{t: t, cluster: c.GRPC()}
	stop := run("")
	desk.await(true, "warning source-no-relay-data kea")
	desk.await(true, "warning source-lagging kea", "1 records of the server could not be read")
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the lease is there", func() bool { return len(listed(t, c.Nodes[0])) == 1 })
	stop()

	write("kea.conf", fmt.Sprintf(kea, true, filepath.Join(dir, "leases.csv")))
	write("leases.csv", leases)
	stop = run("")
	for _, id := range []string{"source-no-relay-data", "source-lagging"} {
		desk.await(false, id)
	}
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the agent has sent everything", func() bool {
		return !strings.Contains(strings.Join(clitest.JSONLines(t, c.Nodes[0], "sources"), ""), `"last_resync_ms":0`)
	})
	stop()
	desk.await(true, "warning source-unfed kea", "the source has 1 lease")

	stop = run(fmt.Sprintf(", control: {url: %q}", "unix:"+filepath.Join(dir, "no.sock")))
	desk.await(true, "warning source-unreadable kea", "no.sock")
	stop()
	run("")
	desk.await(false, "source-unreadable", "no.sock")
	desk.await(false, "source-unfed")
}

// steered is a source whose changes and condition a test decides. A real agent feeds it.
type steered struct {
	steps     chan func(context.Context, feed.Sink) error
	condition atomic.Pointer[feed.Condition]
}

func (s *steered) Condition() feed.Condition { return *s.condition.Load() }

func (s *steered) Run(ctx context.Context, sink feed.Sink) error {
	for {
		select {
		case step := <-s.steps:
			if err := step(ctx, sink); err != nil {
				return err
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func steer(t *testing.T, c *localcluster.Cluster, source, instance string) *steered {
	t.Helper()
	s := &steered{steps: make(chan func(context.Context, feed.Sink) error, 16)}
	s.condition.Store(&feed.Condition{})
	cfg := agent.FeedConfig(source, c.GRPC(), 0, slog.New(slog.DiscardHandler), nil)
	cfg.Instance, cfg.ReportEvery = instance, 200*time.Millisecond
	a, err := feed.New(cfg, s)
	errtest.Must(t, err)
	var running sync.WaitGroup
	running.Go(func() { _ = a.Run(t.Context()) }) // it ends with the test
	t.Cleanup(running.Wait)
	return s
}

// state sends leases of a client that began so long ago; as a full statement of a server with that memory, unless it is 0.
func (s *steered) state(memory uint64, client byte, age time.Duration, addresses ...string) {
	s.steps <- func(ctx context.Context, sink feed.Sink) (err error) {
		if memory != 0 {
			err = sink.BeginResync(ctx, feed.Statement{Memory: memory})
		}
		for _, a := range addresses {
			lease := &ingestv1.Lease{Address: netip.MustParseAddr(a).AsSlice(), Duid: []byte{0, 3, 0, 1, 2, 0, 0, 0, 0, client}, Iaid: uint32(len(a)), Valid: 7200, AgeMs: age.Milliseconds()}
			if err == nil {
				err = sink.Change(ctx, &ingestv1.Change{Change: &ingestv1.Change_Upsert{Upsert: lease}})
			}
		}
		if err == nil && memory != 0 {
			err = sink.EndResync(ctx)
		}
		if err != nil {
			return err
		}
		return sink.Flush(ctx)
	}
}

func TestFindingsAboutServers(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	desk := patient{t: t, cluster: c.GRPC()}
	a, b := steer(t, c, "pair", "a"), steer(t, c, "pair", "b")
	for _, step := range []struct {
		condition feed.Condition
		finding   []string
	}{
		{feed.Condition{PairState: "partner-down"}, []string{"warning sources-disagree pair", "serve alone"}},
		{feed.Condition{Measured: true, Skew: time.Hour}, []string{"warning clock pair", "DHCP server"}},
		{feed.Condition{Notice: "old subnet ids"}, []string{"note source-notice pair", "old subnet ids"}},
	} {
		a.condition.Store(&step.condition)
		b.condition.Store(&step.condition)
		desk.await(true, step.finding...)
		a.condition.Store(&feed.Condition{})
		b.condition.Store(&feed.Condition{})
		desk.await(false, step.finding[0])
	}
	s := steer(t, c, "kea", "k")
	s.state(1, 1, time.Minute, "2001:db8::1", "2001:db8::22")
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the loss is found", func() bool { // a lease that has only just come may be in no list yet
		s.state(2, 1, time.Minute)
		_, lines := desk.examine()
		return strings.Contains(strings.Join(lines, ""), "warning source-lost-leases kea")
	})
	s.state(2, 1, time.Minute, "2001:db8::1", "2001:db8::22")
	desk.await(false, "source-lost-leases")
	steer(t, c, "other", "o").state(0, 2, time.Hour, "2001:db8::1")
	desk.await(true, "warning sources-disagree conflicts")
}

func TestSilentSourceIsFound(t *testing.T) {
	slowtest.SkipUnlessLong(t, "a source is silent after ten of its usual pauses")
	c := startCluster(t, 1, "findings.source_silence=1s")
	desk, s := patient{t: t, cluster: c.GRPC()}, steer(t, c, "kea", "k")
	for i, tick := 0, time.Tick(250*time.Millisecond); i < 60; i++ {
		<-tick
		s.state(0, byte(i), 0, "2001:db8::1")
		if _, lines := desk.examine(); strings.Contains(strings.Join(lines, ""), "source-silent") {
			t.Fatalf("while it sends: %q", lines)
		}
	}
	desk.await(true, "warning source-silent kea")
	s.state(0, 99, 0, "2001:db8::1")
	desk.await(false, "source-silent")
}
