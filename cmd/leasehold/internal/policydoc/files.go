package policydoc

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Differences names what only some of the files have, a line each. Files that are not known are left out.
func Differences(files []*adminv1.PolicyFile) []string {
	type entry struct{ what, value string }
	nodesOf, known := map[entry][]string{}, 0
	for _, f := range files {
		file, err := FromJSON(f.GetPolicy())
		if err != nil {
			continue
		}
		known++
		for _, c := range missing(file, config.Policy{}, true) {
			nodesOf[entry{c.What, c.Value}] = append(nodesOf[entry{c.What, c.Value}], f.GetNode())
		}
	}
	maps.DeleteFunc(nodesOf, func(_ entry, nodes []string) bool { return len(nodes) == known })
	var lines []string
	for e, nodes := range nodesOf {
		lines = append(lines, fmt.Sprintf("only in the file of %s: %s: %s", strings.Join(nodes, ", "), e.what, e.value))
	}
	slices.Sort(lines)
	return Shorten(lines, MaxNotes)
}

// JoinFiles returns all that the files have. It is an error if one is not known, or if two say different things about one requestor.
func JoinFiles(files []*adminv1.PolicyFile) (all config.Policy, err error) {
	for _, f := range files {
		if f.GetError() != "" {
			return all, fmt.Errorf("nothing was changed: cannot read the stanzas of %s: %s", f.GetNode(), f.GetError())
		}
		file, err := FromJSON(f.GetPolicy())
		if err != nil {
			return all, fmt.Errorf("file of %s: %w", f.GetNode(), err)
		}
		one, other := Merge(all, file), Merge(file, all)
		if !maps.Equal(rights(one), rights(other)) || one.RelayData != other.RelayData {
			return all, errors.New("nothing was changed: the nodes' files say different things about one requestor, or about relay_data. Make them agree first:\n" +
				strings.Join(Differences(files), "\n"))
		}
		all = one
	}
	return all, nil
}

// rights returns what a policy says of each prefix and each name of a certificate.
func rights(p config.Policy) map[string]string {
	out := map[string]string{}
	for _, r := range p.Requestors {
		prefixes, names := r.Prefixes, r.Names
		r.Name, r.Prefixes, r.Names = "", nil, nil
		text := Compact(r)
		for _, p := range prefixes {
			out[p.String()] = text
		}
		for _, n := range names {
			out["name "+n] = text
		}
	}
	return out
}
