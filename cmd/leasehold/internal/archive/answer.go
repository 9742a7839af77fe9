package archive

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/fsm/binding"
)

// The verdicts of an Answer.
const (
	Held        = "held"
	Nobody      = "nobody"
	NotRecorded = "not-recorded" // for a span: a part of it is not recorded
)

// Answer says who had an address, or what a client had. Times are in seconds since 1970.
type Answer struct {
	Verdict      string   `json:"verdict"`
	Holders      []Holder `json:"holders"`         // the oldest first; close to a change of the holder, both are listed
	Near         []Holder `json:"near,omitempty"`  // only with the verdict Nobody: who had the address within Exactness of the time
	Leads        []Holder `json:"leads,omitempty"` // only with the verdict NotRecorded: the leases in and around the gaps, which prove nothing
	Gaps         []Gap    `json:"gaps,omitempty"`
	Bridged      []Gap    `json:"bridged,omitempty"` // only with the verdict Held: gaps that hide other leases, but not those of the holders
	Uncertain    bool     `json:"uncertain"`         // a lease began or ended within Exactness of the time
	More         bool     `json:"more,omitempty"`    // there are more than MaxHolders
	ExactSeconds int      `json:"exact_seconds"`
	// UnknownText means, with NotRecorded, that the question is no address or MAC address, and that no lease of the file has that text.
	UnknownText bool `json:"unknown_text,omitempty"`

	OfClient bool `json:"-"` // the question was about a client or a line
}

// Holder is one client that holds one address or prefix on one line.
type Holder struct {
	clientinfo.EventLease
	From   int64  `json:"from"`
	Until  int64  `json:"until"` // if Open is set: the newest time in the file
	Open   bool   `json:"open"`  // the lease had not ended at Until
	Reason string `json:"reason,omitempty"`
}

// Name returns the id of the holder's client.
func (h *Holder) Name() string { return cmp.Or(h.DUID, h.MAC, h.ClientID) }

// Gap is a time that is not recorded.
type Gap struct {
	From   int64  `json:"from"`
	Until  int64  `json:"until"`
	Reason string `json:"reason"`
	Source string `json:"-"` // the only source whose leases may be missing; if empty, leases of any source may be missing
}

// FormatTime formats seconds since 1970 as RFC 3339 in UTC.
func FormatTime(seconds int64) string { return time.Unix(seconds, 0).UTC().Format(time.RFC3339) }

// Summary is the verdict in a few words.
func (a Answer) Summary() string {
	var clients []string
	for _, h := range slices.Concat(a.Holders, a.Near) {
		clients = append(clients, h.Name())
	}
	slices.Sort(clients)
	leases := binding.FormatCount(uint64(len(a.Holders)), "lease", "leases")
	switch clients = slices.Compact(clients); {
	case a.UnknownText:
		return "nothing was found"
	case a.Verdict == NotRecorded && len(clients) > 0:
		return leases + "; not all of the time is recorded"
	case a.Verdict == NotRecorded:
		return "not recorded"
	case a.OfClient:
		return leases
	case a.Verdict == Nobody && len(clients) > 0:
		return "nobody had it, or " + strings.Join(clients, " or ")
	case a.Verdict == Nobody:
		return "nobody had it"
	case len(clients) > 2:
		return fmt.Sprintf("held by %d clients", len(clients))
	case a.Uncertain:
		return "held by " + strings.Join(clients, " or ")
	}
	return "held by " + strings.Join(clients, " and ")
}

// maxRemarks is how many gaps Remarks names.
const maxRemarks = 10

// Remarks returns sentences about how far the answer can be trusted.
func (a Answer) Remarks() (out []string) {
	if a.UnknownText {
		out = append(out, "This is no address, so it was read as a whole MAC address, DUID or id of a line, in exactly these letters. Host names are not searched.")
	}
	if a.Uncertain {
		out = append(out, "UNCERTAIN: a lease began or ended so near to this time that the record cannot decide.")
	}
	if slices.ContainsFunc(a.Holders, func(h Holder) bool { return h.Reason == newLine }) {
		out = append(out, "The client may have moved earlier than shown: servers often store a new line only at the next renewal.")
	}
	for _, g := range a.Gaps[:min(len(a.Gaps), maxRemarks)] {
		out = append(out, fmt.Sprintf("Not recorded from %s to %s: %s.", FormatTime(g.From), FormatTime(g.Until), g.Reason))
	}
	if len(a.Gaps) > maxRemarks {
		out = append(out, fmt.Sprintf("There are %d more gaps.", len(a.Gaps)-maxRemarks))
	}
	if len(a.Leads) > 0 {
		out = append(out, "A lead is NO PROOF: another client, or nobody, may have had the address at that time.")
	}
	if len(a.Bridged) > 0 {
		out = append(out, describeBridged(a.Bridged))
	}
	if a.More {
		out = append(out, fmt.Sprintf("Only %d leases are listed: ask for a shorter time.", MaxHolders))
	}
	return append(out, fmt.Sprintf("Times are in UTC by the cluster's clock, and outside of gaps exact to %d s.", a.ExactSeconds))
}

// describeBridged says in one sentence what the gaps may hide, because a long lease spans every restart of its agent.
func describeBridged(gaps []Gap) string {
	const begin = "A server had this lease, but other leases, or a new line, may be missing"
	from, until, longest := gaps[0].From, gaps[0].Until, gaps[0]
	if len(gaps) == 1 {
		return fmt.Sprintf("%s from %s to %s: %s.", begin, FormatTime(from), FormatTime(until), longest.Reason)
	}
	for _, g := range gaps {
		from, until = min(from, g.From), max(until, g.Until)
		if g.Until-g.From > longest.Until-longest.From {
			longest = g
		}
	}
	return fmt.Sprintf("%s in %d gaps between %s and %s; the longest is from %s to %s: %s.", begin, len(gaps), FormatTime(from), FormatTime(until),
		FormatTime(longest.From), FormatTime(longest.Until), longest.Reason)
}
