package policydoc

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Differences returns a line for each entry that only some of the nodes' files have. It skips files that could not be read.
func Differences(files []*adminv1.PolicyFile) []string {
	type entry struct{ what, value string }
	nodesOf, known := map[entry][]string{}, 0
	for _, f := range files {
		file, err := FromJSON(f.GetPolicy())
		if err != nil {
			continue
		}
		known++
		for _, c := range entriesOnlyIn(file, config.Policy{}, true) {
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

// JoinFiles merges the nodes' files into one policy. It returns an error if a file could not be read, or if two files disagree about a
// requestor.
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
		if !maps.Equal(rightsByRequestor(one), rightsByRequestor(other)) || one.RelayData != other.RelayData {
			return all, errors.New("nothing was changed: the nodes' files say different things about one requestor, or about relay_data. Make them agree first:\n" +
				strings.Join(Differences(files), "\n"))
		}
		all = one
	}
	return all, nil
}

// rightsByRequestor returns the settings of each prefix and each certificate name in a policy, as text.
func rightsByRequestor(p config.Policy) map[string]string {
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
