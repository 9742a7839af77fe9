package browsertest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// patience ends a wait when something hangs.
const patience = 3 * time.Minute

func TestMain(m *testing.M) { clitest.Main(m) }

// browser is one tab of Chromium.
type browser struct {
	t    *testing.T
	tab  context.Context
	base string // the address of the overview
	axe  string // the source of axe-core; empty: it is not run
}

// findChromium skips the test on a machine without a browser.
func findChromium(t *testing.T) string {
	for _, name := range []string{os.Getenv("CHROMIUM"), "chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	fmt.Println("the tests in a browser are skipped: chromium is not in PATH, and CHROMIUM names no other")
	t.SkipNow()
	return ""
}

// newBrowser starts Chromium. The test fails if a page asks another server than that of base, or breaks its content security policy.
func newBrowser(t *testing.T, program, base string) *browser {
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(program), chromedp.DisableGPU, chromedp.StartTimeout(time.Minute),
		chromedp.Flag("no-sandbox", os.Geteuid() == 0), chromedp.Flag("hide-scrollbars", true),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")) // Chromium itself asks nobody either
	b := &browser{t: t, base: base}
	var watching sync.WaitGroup
	t.Cleanup(watching.Wait)
	for try := 1; ; try++ {
		allocator, end := chromedp.NewExecAllocator(t.Context(), options...)
		t.Cleanup(end)
		tab, closeTab := chromedp.NewContext(allocator)
		t.Cleanup(closeTab)
		err := chromedp.Do(tab)
		if b.tab = tab; err == nil {
			break
		}
		if end(); try == 3 {
			t.Fatalf("start Chromium: %v", err)
		}
	}
	origin := strings.Join(strings.SplitAfter(base, "/")[:3], "")
	requests, console := chromedp.Events(b.tab, network.RequestWillBeSent), chromedp.Console(b.tab)
	watching.Go(func() {
		for r, err := range requests {
			if err == nil && !strings.HasPrefix(r.Request.URL, origin) && !strings.HasPrefix(r.Request.URL, "data:") {
				t.Errorf("%s asks for %s", r.DocumentURL, r.Request.URL)
			}
		}
	})
	watching.Go(func() {
		for m, err := range console {
			if err == nil && (m.IsException() || m.Source == "security" || strings.Contains(m.Text, "Content Security Policy")) {
				t.Errorf("the console of %s has: %s", m.URL, m.Text)
			}
		}
	})
	b.wear(light)
	return b
}

// until repeats an attempt until it returns no error.
func until(t *testing.T, what string, attempt func() error) {
	t.Helper()
	limit := time.After(patience)
	for err := attempt(); err != nil; err = attempt() {
		select {
		case <-time.After(100 * time.Millisecond):
		case <-limit:
			t.Fatalf("wait until %s: %v", what, err)
		}
	}
}

func run[T any](b *browser, action chromedp.Action[T]) (T, error) {
	ctx, cancel := context.WithTimeout(b.tab, time.Minute)
	defer cancel()
	return chromedp.Run(ctx, action)
}

func (b *browser) do(steps ...chromedp.Action[chromedp.Void]) error {
	_, err := run(b, chromedp.Steps(steps...))
	return err
}

// open loads a page.
func (b *browser) open(page string) {
	b.t.Helper()
	until(b.t, "the browser has loaded "+page, func() error { return b.do(chromedp.Navigate(b.base + page)) })
}

// has returns an error unless the elements of a selector show all the texts.
func (b *browser) has(selector string, texts ...string) error {
	shown, err := run(b, chromedp.Evaluate[string](fmt.Sprintf(`[...document.querySelectorAll(%q)].filter(e => e.checkVisibility()).map(e => e.innerText).join("\n")`, selector)))
	for _, text := range texts {
		if err == nil && !strings.Contains(shown, text) {
			all, _ := run(b, chromedp.Evaluate[string](`document.body.innerText`))
			err = fmt.Errorf("%s does not show %q. The page:\n%s", selector, text, all)
		}
	}
	return err
}

// is returns an error unless an expression of JavaScript is true.
func (b *browser) is(expression string) error {
	ok, err := run(b, chromedp.Evaluate[bool](expression))
	if err == nil && !ok {
		err = fmt.Errorf("it is not true that %s", expression)
	}
	return err
}

// await waits until the open page shows a text, and logs how long that took.
func (b *browser) await(what, selector, text string) {
	b.t.Helper()
	begun := time.Now()
	until(b.t, "the page shows "+what, func() error { return b.has(selector, text) })
	b.t.Logf("the page showed %s after %.1f s", what, time.Since(begun).Seconds())
}

// search presses "/" and types, as a user does, until the result has the texts. A search can fail during an election.
func (b *browser) search(typed string, texts ...string) {
	b.t.Helper()
	until(b.t, "a search for "+typed+" finds it", func() error {
		ctx, cancel := context.WithTimeout(b.tab, time.Minute)
		defer cancel()
		// One event with its text, as from a keyboard: chromedp.KeyEvent would type the character although the page prevents that.
		_, pressed := chromedp.Call(ctx, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: input.DispatchKeyEventTypeKeyDown, Key: "/", Text: "/"})
		_, err := chromedp.Call(ctx, input.InsertText, input.InsertTextParams{Text: typed})
		if err := errors.Join(pressed, err); err != nil {
			return err
		}
		if err := b.is(fmt.Sprintf(`document.activeElement.id == "q" && document.activeElement.value == %q`, typed)); err != nil {
			return errors.Join(err, b.do(chromedp.Navigate(b.base)))
		}
		if _, err := chromedp.RunResponse(ctx, chromedp.KeyEvent("\r")); err != nil {
			return err
		}
		return b.has("main", texts...)
	})
}

// look is a screen and a theme.
type look struct {
	name, scheme  string
	width, height int64
}

var light, dark, phone = look{"light", "light", 1280, 800}, look{"dark", "dark", 1280, 800}, look{"phone", "dark", 390, 844}

func (b *browser) wear(l look) {
	b.t.Helper()
	_, err := chromedp.Call(b.tab, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: l.scheme}}})
	errtest.Must(b.t, errors.Join(err, b.do(chromedp.EmulateViewport(l.width, l.height))))
}

func (b *browser) allowScripts(allow bool) {
	b.t.Helper()
	_, err := chromedp.Call(b.tab, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: !allow})
	errtest.Must(b.t, err)
}

// photograph writes the whole page into a PNG file.
func (b *browser) photograph(file string) {
	b.t.Helper()
	png, err := run(b, chromedp.FullScreenshot(100))
	errtest.Must(b.t, errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o755)))
	errtest.Must(b.t, os.WriteFile(file, png, 0o644))
}

// inspect checks the open page in each look, and puts its pictures into the folder SCREENSHOTS, if that is set.
func (b *browser) inspect(name string) {
	b.t.Helper()
	// While a button is down the page does not replace its content.
	errtest.Must(b.t, b.is(b.axe+`;document.dispatchEvent(new Event("pointerdown"))`))
	for _, l := range []look{dark, phone, light} {
		b.wear(l)
		if dir := os.Getenv("SCREENSHOTS"); dir != "" {
			b.photograph(filepath.Join(dir, name+"-"+l.name+".png"))
		}
		if err := b.is(`[document.documentElement, ...document.querySelectorAll(".scroll")].every(e => e.scrollWidth <= e.clientWidth)`); err != nil {
			b.t.Errorf("%s, %s: something is off the screen: %v", name, l.name, err)
		}
		if err := b.is(`document.querySelector(".bar-top").offsetHeight < 60`); l != phone && err != nil {
			b.t.Errorf("%s, %s: the header has two lines: %v", name, l.name, err)
		}
		if found := b.violations(); found != "" && b.violations() != "" { // a banner may have come or gone during the first run
			b.t.Errorf("%s, %s: axe-core finds:\n%s", name, l.name, found)
		}
	}
	errtest.Must(b.t, b.is(`document.dispatchEvent(new Event("pointerup"))`))
}

// tour inspects pages, which are given by name and address.
func (b *browser) tour(state string, pages map[string]string) {
	b.t.Helper()
	for name, page := range pages {
		b.open(page)
		b.inspect(state + "-" + name)
	}
}
