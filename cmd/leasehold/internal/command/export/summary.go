package export

import (
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// maxNamed is the highest number of leases or links that one line of the summary lists.
const maxNamed = 20

// summary is what the operator must know about an export.
type summary struct {
	written, overdue uint64
	octets           int64

	outside, unusable, ofOthers, renamed, shared, otherLength leaseList

	hasTwoClients map[string]bool // the set of addresses and prefixes that are leased to two clients
	outsideByLink map[string]uint64
	incomplete    []*adminv1.Source
}

// leaseList counts leases, and keeps the names of the first maxNamed of them.
type leaseList struct {
	count uint64
	names []string
}

func (l *leaseList) add(name string) {
	if l.count++; len(l.names) < maxNamed {
		l.names = append(l.names, name)
	}
}

func (s *summary) noteLink(b *adminv1.Binding) {
	if s.outsideByLink == nil {
		s.outsideByLink = map[string]uint64{}
	}
	if link := b.GetLink() + " of " + b.GetSource(); len(s.outsideByLink) < maxNamed || s.outsideByLink[link] > 0 {
		s.outsideByLink[link]++
	}
}

func (s *summary) print(w io.Writer, file *kea.LeaseFile) {
	say := func(l leaseList, what string) {
		if more := ""; l.count > 0 {
			if l.count > maxNamed {
				more = ", …"
			}
			terminal.Fprintf(w, "leasehold: %s %s: %s%s\n", formatLeases(l.count), what, strings.Join(l.names, ", "), more)
		}
	}
	say(s.outside, "left out, outside of the configuration's subnets")
	for _, link := range slices.Sorted(maps.Keys(s.outsideByLink)) {
		terminal.Fprintf(w, "  %d on the link %s\n", s.outsideByLink[link], link)
	}
	if s.outside.count > 0 && !file.HasAllSubnets {
		terminal.Fprintf(w, "  Kea has subnets in a database. Let it save all with `config-write`, and name that file.\n")
	}
	say(s.unusable, "left out, because Kea takes no client with such a short identifier")
	say(s.ofOthers, "of other sources left out, although in the configuration's subnets. Add their --source, or Kea may give them to new clients")
	say(s.otherLength, "with another length than the delegated-len of their pool. Correct that, or Kea may give prefixes that overlap them")
	say(s.renamed, "with quotes or control characters taken out of the host name")
	say(s.shared, "given to two clients. The file has the client that routers get. See `leasehold bindings --conflicts`")
	for _, source := range s.incomplete {
		since := ""
		if source.GetCompleteMs() > 0 {
			since = " after " + time.UnixMilli(source.GetCompleteMs()).UTC().Format(time.RFC3339)
		}
		terminal.Fprintf(w, "leasehold: the cluster may lack leases that %s gave%s: %s\n", source.GetName(), since, source.GetIncomplete())
	}
	if terminal.Fprintf(w, "leasehold: the file has %s", formatLeases(s.written)); s.overdue > 0 {
		terminal.Fprintf(w, "; %d of them were overdue, and count as just renewed", s.overdue)
	}
	terminal.Fprintf(w, "\n")
}

func formatLeases(n uint64) string { return binding.FormatCount(n, "lease", "leases") }
