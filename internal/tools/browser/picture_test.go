package browsertest

import (
	"os"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/leasehold/leasehold/internal/errtest"
)

// TestPicture writes the overview of `leasehold dev --sample` into the file PICTURE, for `make screenshot`.
func TestPicture(t *testing.T) {
	file := os.Getenv("PICTURE")
	if file == "" {
		t.Skip("PICTURE names no file")
	}
	b := newBrowser(t, findChromium(t), start(t, "dev", "--sample").address(t))
	b.open("")
	errtest.Must(t, chromedp.Do(b.tab, chromedp.Sleep(time.Minute))) // so that the charts have something to show
	b.await("that all is well", "h1", "All is well")
	b.photograph(file)
	if os.Getenv("SCREENSHOTS") == "" {
		return
	}
	b.tour("sample", lists)
	b.open("relays")
	relay, err := run(b, chromedp.Evaluate[string](`document.querySelector("tbody a").getAttribute("href")`))
	errtest.Must(t, err)
	b.tour("sample", map[string]string{"relay": relay, "client": "search?q=2001:db8:1000::1001", "search": "search?q=2001:db8:1000::/120"})
}
