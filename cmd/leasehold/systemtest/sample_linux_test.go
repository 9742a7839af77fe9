package systemtest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestSampleLives: the page at the address that dev prints shows the relays, leases change, and the relays of a killed node move.
func TestSampleLives(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	m := newMachine(t)
	dev := m.start("dev", "--sample", "--data-dir", m.path("sample"))
	address := strings.TrimSpace(dev.await("  http://"))
	var cluster localcluster.Cluster
	file, err := os.ReadFile(m.path("sample/cluster.json"))
	errtest.Must(t, err)
	errtest.Must(t, json.Unmarshal(file, &cluster))
	jar, err := cookiejar.New(nil)
	errtest.Must(t, err)
	browser := &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}
	shows := func(text string) {
		t.Helper()
		clitest.Until(t, clitest.Deadline(t, time.Minute), "all relays are subscribed, and the overview has "+text, func() bool {
			o, _ := nodeclient.GetOverview(t.Context(), &cli.AdminCall{Cluster: cluster.GRPC(), Timeout: 10 * time.Second}, 0)
			response, err := browser.Get(address + "?format=json")
			errtest.Must(t, err)
			defer response.Body.Close()
			page, err := io.ReadAll(response.Body)
			return err == nil && strings.Contains(string(page), text) && o.GetRelays().GetSubscriptions() == 5
		})
	}
	shows(`{"state":"ok","text":"5 relays"},"subscribed"`) // not the verdict: on a busy machine a slow disk is a true finding
	shows("4 of 4 well")
	v := &visitor{t: t, base: address, client: browser, header: http.Header{}}
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the archive knows who had an address", func() bool {
		_, page := v.do(http.MethodGet, fmt.Sprint(address, "search?format=json&q=2001:db8:1000::1001&at=", time.Now().Unix()-5))
		return strings.Contains(page, `"verdict":"held"`)
	})
	seen := map[string]bool{}
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the leases change", func() bool {
		if status, out, _ := m.run("bindings", "--json", "--cluster", strings.Join(cluster.GRPC(), ",")); status == 0 {
			times := []string{""}
			for line := range strings.Lines(out) {
				_, rest, _ := strings.Cut(line, `"last_transaction":`)
				times = append(times, rest[:min(len(rest), 10)])
			}
			seen[slices.Max(times)] = true
		}
		return len(seen) > 1
	})
	errtest.Must(t, syscall.Kill(cluster.Nodes[0].PID, syscall.SIGKILL)) // a process of dev's, which this test began
	shows(`"node-down"`)
	shows("All 5 relays are served")
	if status := dev.interrupt(); status != 0 {
		t.Errorf("status %d\n%s", status, dev.said.String())
	}
}
