package policy

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/gaissmai/bart"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/policydoc"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// addEffects writes the effects of a policy change to out. It lists the requestors that are in use and that the new policy would refuse. It
// adds notes on what other requestors would no longer see, and on changes that would not have their full effect.
func addEffects(out *adminv1.ChangePolicyResponse, old, next config.Policy, changes []policydoc.Change, files []*adminv1.PolicyFile, u *usage) error {
	before, err := policydoc.Requestors(old, nil)
	if err != nil {
		return err
	}
	clusterOnly, err := policydoc.Requestors(next, nil)
	if err != nil {
		return err
	}
	notes := notesOnCoveredRelays(next, changes, clusterOnly)
	nodesOf := map[string][]string{} // by note
	rehearsed := map[string]bool{}   // the contents of the nodes' policy files that were already rehearsed
	for _, f := range files {
		if f.GetError() != "" {
			notes = append(notes, fmt.Sprintf("%s does not answer. It obeys before it is ready again; its file and its requestors were not compared", f.GetNode()))
			continue
		}
		file, err := policydoc.FromJSON(f.GetPolicy())
		was, withFile := before, clusterOnly
		if stanzas := (config.Policy{Requestors: file.Requestors}); len(file.Requestors) > 0 {
			if was, err = policydoc.Requestors(policydoc.Merge(old, stanzas), nil); err == nil {
				withFile, err = policydoc.Requestors(policydoc.Merge(next, stanzas), nil)
			}
		} else if len(next.Relays)+len(next.Requestors) == 0 && len(old.Relays)+len(old.Requestors) > 0 {
			out.NobodyLeft = true
		}
		if err != nil {
			return fmt.Errorf("file of %s: %w", f.GetNode(), err)
		}
		for _, note := range notesOnOverrides(next, changes, file, clusterOnly, withFile) {
			if !slices.Contains(nodesOf[note], f.GetNode()) {
				nodesOf[note] = append(nodesOf[note], f.GetNode())
			}
		}
		if u.compare(was, withFile, changes, f); !rehearsed[string(f.GetPolicy())] {
			rehearsed[string(f.GetPolicy())] = true
			u.rehearse(Rules{policydoc.Merge(old, file), was}, Rules{policydoc.Merge(next, file), withFile})
		}
	}
	for note, nodes := range nodesOf {
		notes = append(notes, fmt.Sprintf("the file of %s %s", strings.Join(nodes, ", "), note))
	}
	list := func(lines []string) []string {
		return policydoc.Shorten(slices.Compact(slices.Sorted(slices.Values(lines))), policydoc.MaxNotes)
	}
	out.ShutOut, out.Losing, out.Notes = list(u.shutOut), list(u.losing), append(list(u.notes), list(notes)...)
	return nil
}

// liftedRestrictions returns the names of the relays and stanzas that would get more rights, probably by mistake. There are two cases. A relay
// loses the stanza that limits it, and gets no other; an operator who deletes a stanza usually means to take rights away. Or a stanza loses
// its key "restricted", as when the end of the file was cut off.
func liftedRestrictions(old, next config.Policy) (relays []string) {
	restricted := map[string]bool{}
	for _, r := range old.Requestors {
		restricted[fmt.Sprint(r.Prefixes, r.Names)] = r.Restricted != nil
	}
	for _, r := range next.Requestors {
		if r.Restricted == nil && restricted[fmt.Sprint(r.Prefixes, r.Names)] {
			relays = append(relays, policydoc.StanzaName(r))
		}
	}
	var limited, covered bart.Lite
	for _, r := range old.Requestors {
		if r.Restricted != nil || r.Active == config.Refuse || len(r.QueryTypes)+len(r.Sensitive)+len(r.SensitiveIPv4)+len(r.ActiveSensitive) > 0 {
			for _, p := range r.Prefixes {
				limited.Insert(p)
			}
		}
	}
	for _, r := range next.Requestors {
		for _, p := range r.Prefixes {
			covered.Insert(p)
		}
	}
	for _, r := range next.Relays {
		if slices.ContainsFunc(r.Prefixes(), func(p netip.Prefix) bool { return limited.LookupPrefix(p) && !covered.LookupPrefix(p) }) {
			relays = append(relays, r.Name)
		}
	}
	return policydoc.Shorten(relays, policydoc.MaxNotes)
}

// notesOnCoveredRelays returns a note for each removed relay that a stanza of the cluster's policy still allows.
func notesOnCoveredRelays(next config.Policy, changes []policydoc.Change, clusterOnly *leasequery.Policy) (notes []string) {
	for _, c := range changes {
		if c.Added || c.Relay == "" || len(notes) > policydoc.MaxNotes {
			continue
		}
		for _, p := range c.Prefixes {
			if r, ok := clusterOnly.Lookup(p.Addr()); ok && !slices.ContainsFunc(next.Relays, func(o config.Relay) bool { return o.Name == c.Relay }) {
				notes = append(notes, fmt.Sprintf("%s may still ask: %s in the policy covers it", config.FormatPrefix(p), nameOf(r)))
			}
		}
	}
	return notes
}

// notesOnOverrides returns a note for each change that a node's file overrides. clusterOnly is the new policy by itself. withFile is the new
// policy merged with the stanzas of the file.
func notesOnOverrides(next config.Policy, changes []policydoc.Change, file config.Policy, clusterOnly, withFile *leasequery.Policy) (notes []string) {
	compare := func(who string, want, got *leasequery.Requestor) {
		switch {
		case got == nil || want != nil && sameEffect(want, got):
		case want == nil:
			notes = append(notes, fmt.Sprintf("still lets %s ask, by its stanza %s", who, nameOf(got)))
		default:
			notes = append(notes, fmt.Sprintf("has the stanza %s, which counts there for %s", nameOf(got), who))
		}
	}
	sensitive := map[string][]uint16{"sensitive_options": file.Sensitive, "sensitive_options_ipv4": file.SensitiveIPv4}
	for _, c := range changes {
		if c.What == "relay_data" && policydoc.Merge(next, file).RelayData != next.RelayData {
			notes = append(notes, "sets relay_data, which counts there")
		}
		if !c.Added && slices.ContainsFunc(sensitive[c.What], func(code uint16) bool { return fmt.Sprint(code) == c.Value }) {
			notes = append(notes, "still has "+c.Value+" in "+c.What)
		}
		for _, p := range c.Prefixes {
			want, _ := clusterOnly.Lookup(p.Addr())
			got, _ := withFile.Lookup(p.Addr())
			compare(config.FormatPrefix(p), want, got)
		}
		for _, name := range c.Names {
			want, _ := clusterOnly.LookupNames([]string{name})
			got, _ := withFile.LookupNames([]string{name})
			compare(name, want, got)
		}
	}
	return notes
}

// sameEffect reports whether the stanza `got` gives a requestor the same rights and limits as the stanza `want`.
func sameEffect(want, got *leasequery.Requestor) bool {
	limits := func(r *leasequery.Requestor) [6]float64 {
		return [...]float64{r.Rate, float64(r.Burst), float64(r.MaxConnections), float64(r.MaxQueries), float64(r.MaxQueriesPerConnection), float64(r.MaxSubscriptions)}
	}
	return want.SameRights(got) && want.RelayDataPlace == got.RelayDataPlace && (got.Relayed || !want.Relayed) && limits(want) == limits(got)
}

func nameOf(r *leasequery.Requestor) string {
	return policydoc.StanzaName(config.Requestor{Name: r.Name, Prefixes: r.Prefixes, Names: r.Names})
}
