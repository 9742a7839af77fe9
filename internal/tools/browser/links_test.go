package browsertest

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/chromedp/chromedp"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// pageLink is a link in the content of a page.
type pageLink struct {
	Href, Text string
	Place      string // the link's table column or label; if the link has neither, the tag and class of its parent element
}

const readLinks = `[...document.querySelectorAll("main a")].map(a => ({Href: a.href, Text: a.innerText,
	Place: a.closest("td")?.dataset.label ?? a.closest("dd")?.previousElementSibling.innerText ?? a.parentElement.tagName + "." + a.parentElement.className}))`

// kindOf returns the kind of page that a URL leads to: the path, the names of the parameters, and the value of the parameter "format". An example is
// "leases[format relay]csv".
func (b *browser) kindOf(address string) string {
	page, err := url.Parse(strings.TrimPrefix(address, b.base))
	errtest.Must(b.t, err)
	return fmt.Sprint(page.Path, slices.Sorted(maps.Keys(page.Query())), page.Query().Get("format"))
}

// click follows the first link that contains the given text. Only the page's main content is searched.
func (b *browser) click(text string) {
	b.t.Helper()
	errtest.Must(b.t, b.is(fmt.Sprintf(`window.left = true, [...document.querySelectorAll("main a")].find(a => a.innerText.includes(%q)).click(), true`, text)))
	until(b.t, "the page behind "+text+" is loaded", func() error { return b.is(`!window.left && document.readyState == "complete"`) })
}

// download fetches a CSV file, and returns its lines without the header line.
func (b *browser) download(address string) []string {
	b.t.Helper()
	file, err := run(b, chromedp.Evaluate[string](fmt.Sprintf(`fetch(%q).then(async r => r.status + " " + r.headers.get("Content-Type") + " " + await r.text())`, address), chromedp.EvalAwaitPromise))
	if err != nil || !strings.HasPrefix(file, "200 text/csv") {
		b.t.Fatalf("%s: %v\n%.2000s", address, err, file)
	}
	return strings.Split(strings.TrimSpace(file), "\n")[1:]
}

// export downloads the CSV file that the open page links to, and returns its rows.
func (b *browser) export() []string {
	b.t.Helper()
	address, err := run(b, chromedp.Evaluate[string](`document.querySelector("main a[href*=csv]").href`))
	errtest.Must(b.t, err)
	return b.download(address)
}

// followLinks starts at the given pages, and follows one link of each kind. Two links are of the same kind if they have the same Place, are on the same kind of
// page, and lead to the same kind of page (see kindOf). followLinks returns the kinds of pages that it has reached.
func (b *browser) followLinks(from ...string) (reached map[string]bool) {
	type step struct {
		pageLink
		from string
	}
	var queue []step
	for _, page := range from {
		queue = append(queue, step{pageLink: pageLink{Href: b.base + page}})
	}
	followed, reached := map[string]bool{}, map[string]bool{}
	for ; len(queue) > 0; queue = queue[1:] {
		at, kind := queue[0], b.kindOf(queue[0].Href)
		if reached[kind] = true; strings.HasSuffix(kind, "csv") {
			if len(b.download(at.Href)) == 0 && !strings.Contains(at.Text, "queries") { // a list of queries is empty if the relay has sent none
				b.t.Errorf("%q on %s gives an empty file", at.Text, at.from)
			}
			continue
		}
		b.open(strings.TrimPrefix(at.Href, b.base))
		err := errors.Join(
			b.is(`performance.getEntriesByType("navigation")[0].responseStatus == 200`),
			b.is(`!/No client was found|Only the archive|Search for a client| 0 leases of /.test(document.querySelector("h1").innerText)`),
			b.is(`!document.querySelector("main").innerText.includes("No row has this text")`),
			b.is(`!location.pathname.endsWith("/client") || !!document.querySelector(".path")`))
		if err != nil {
			b.t.Errorf("%q on %s leads to %s: %v", at.Text, at.from, at.Href, err)
		}
		links, err := run(b, chromedp.Evaluate[[]pageLink](readLinks))
		errtest.Must(b.t, err)
		for _, l := range links {
			if l.Href == at.Href {
				b.t.Errorf("%q on %s leads to its own page", l.Text, at.Href)
			}
			if way := kind + " " + l.Place + " " + b.kindOf(l.Href); !followed[way] {
				followed[way], queue = true, append(queue, step{l, at.Href})
			}
		}
	}
	b.t.Logf("followed %d kinds of link to %q", len(followed), slices.Sorted(maps.Keys(reached)))
	return reached
}
