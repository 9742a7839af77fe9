package browsertest

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestPicture writes the overview of `leasehold dev --sample` into the file PICTURE, for `make screenshot`.
func TestPicture(t *testing.T) {
	file := os.Getenv("PICTURE")
	if file == "" {
		t.Skip("PICTURE names no file")
	}
	chromium, dir := findChromium(t), t.TempDir()
	b := newBrowser(t, chromium, start(t, "dev", "--sample", "--data-dir", dir).address(t))
	b.open("")
	errtest.Must(t, chromedp.Do(b.tab, chromedp.Sleep(110*time.Second))) // so that the charts have something to show
	b.await("that all is well", "h1", "All is well")
	b.photograph(file)
	if os.Getenv("SCREENSHOTS") == "" {
		return
	}
	b.axe = fetchAxe(t)
	b.tour("sample", lists)
	b.open("relays")
	relay, err := run(b, chromedp.Evaluate[string](`document.querySelector("tbody a").getAttribute("href")`))
	errtest.Must(t, err)
	b.tour("sample", map[string]string{"relay": relay, "client": "search?q=2001:db8:1000::1001", "search": "search?q=miller-1", "client-ipv4": "search?q=100.64.7.12",
		"leases": "leases?relay=bng-4", "search-relays": "search?q=bng", "then": fmt.Sprint("search?q=100.64.7.12&at=", time.Now().Unix()-30)})

	var cluster localcluster.Cluster
	described, err := os.ReadFile(filepath.Join(dir, "cluster.json"))
	errtest.Must(t, errors.Join(err, json.Unmarshal(described, &cluster)))
	b.open("")
	errtest.Must(t, syscall.Kill(cluster.Nodes[0].PID, syscall.SIGKILL)) // a process of dev's, which this test began
	b.await("a relay that moves", "main", "has moved from node1")
	b.await("that no harm is done", ".verdict", "All 5 relays are served")
	b.tour("sample-killed", map[string]string{"overview": "", "events": "events", "relays": "relays"})
}
