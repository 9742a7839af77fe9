package policydoc

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/internal/certificate"
)

// Merge returns the policy of a node: the entries of the cluster's policy and those of the node's file. Where both have the same prefix, the
// same certificate name, or a value for relay_data, the file wins.
func Merge(cluster, file config.Policy) config.Policy {
	out := cluster
	out.RelayData = config.RelayData{Mode: cmp.Or(file.RelayData.Mode, cluster.RelayData.Mode), Place: cmp.Or(file.RelayData.Place, cluster.RelayData.Place)}
	out.Sensitive = slices.Compact(slices.Sorted(slices.Values(slices.Concat(cluster.Sensitive, file.Sensitive))))
	out.SensitiveIPv4 = slices.Compact(slices.Sorted(slices.Values(slices.Concat(cluster.SensitiveIPv4, file.SensitiveIPv4))))
	prefixes, names := map[netip.Prefix]bool{}, map[string]bool{}
	for _, r := range file.Requestors {
		for _, p := range r.Prefixes {
			prefixes[p] = true
		}
		for _, n := range r.Names {
			names[certificate.Fold(n)] = true
		}
	}
	out.Requestors = slices.Clone(file.Requestors) // they go first, because the first stanza that matches a certificate applies
	for _, r := range cluster.Requestors {
		r.Prefixes = slices.DeleteFunc(slices.Clone(r.Prefixes), func(p netip.Prefix) bool { return prefixes[p] })
		r.Names = slices.DeleteFunc(slices.Clone(r.Names), func(n string) bool { return names[certificate.Fold(n)] })
		if len(r.Prefixes)+len(r.Names) > 0 {
			out.Requestors = append(out.Requestors, r)
		}
	}
	return out
}
