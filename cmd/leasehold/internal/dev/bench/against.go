package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/leasehold/leasehold/feed"
)

// Against measures ingest, memory and renewals with half of c.Bindings, in turns with the nodes of another build of the program, which is
// the reference; other is its file. Each turn has a new cluster, and the feeder is this program's for both.
// The error names the build whose cluster did not start or could not be fed.
func Against(ctx context.Context, c Config, other string) ([]Row, error) {
	var measured [2][][]Row // by build and turn; index 0 is this build, 1 is the other
	// The first cluster is slower, because the machine has not used its memory yet, so it does not count. Then neither build is always the first.
	for i, which := range []int{1, 0, 1, 1, 0, 0, 1} {
		build := c
		build.Binary = []string{c.Binary, other}[which]
		rows, err := build.feedNewCluster(ctx)
		if err != nil {
			return nil, fmt.Errorf("measure %s: %w", build.Binary, err)
		}
		if i > 0 {
			c.Say("%s: %s new bindings/s, %s renewals/s", build.Binary, formatNumber(findRow(rows, "against.ingest").Value), formatNumber(findRow(rows, "against.renewals").Value))
			measured[which] = append(measured[which], rows)
		}
	}
	return comparePairs(measured[0], measured[1], "the nodes of "+filepath.Base(other)+", in turns"), nil
}

// comparePairs returns each figure of the pair of turns that has the median ratio. So one disturbed turn changes nothing.
func comparePairs(ours, theirs [][]Row, reference string) (out []Row) {
	for i, first := range ours[0] {
		var values, references, ratios samples
		for turn := range ours {
			value, reference := ours[turn][i].Value, theirs[turn][i].Value
			values, references, ratios = append(values, value), append(references, reference), append(ratios, value/reference)
		}
		median := max(slices.Index(ratios, ratios.median()), 0)
		r := row(first.Key, first.Name+", compared with another build", values[median], first.Unit, references[median], reference)
		r.Noise = values.noise(references)
		out = append(out, r)
	}
	return out
}

// feedNewCluster starts a new cluster, feeds it new bindings, and then renews them.
func (c Config) feedNewCluster(ctx context.Context) (rows []Row, err error) {
	const folder = "against"
	m, err := c.start(ctx, folder)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.killCluster(), os.RemoveAll(filepath.Join(c.Dir, folder))) }()
	n := c.Bindings / 2
	source, err := m.leases(n)
	if err != nil {
		return nil, err
	}
	measure := func(key, name string, source feed.Source) error {
		processor, err := newMeter(m.cluster.Nodes...)
		if err != nil {
			return err
		}
		took, err := m.feed(ctx, "ladder", source)
		if err != nil {
			return err
		}
		each, err := processor.microsPerItem(float64(n))
		rows = append(rows, row(key, name, float64(n)/took.Seconds(), "bindings/s", 0, ""), row(key+".processor", "processor time of "+name, each, "µs", 0, ""))
		return err
	}
	if err := measure("against.ingest", "new bindings", source); err != nil {
		return nil, err
	}
	_, most, err := m.residentMemory()
	if err != nil {
		return nil, err
	}
	rows = append(rows, row("against.memory", "memory of the largest node", float64(most-m.emptyMemory)/float64(n), octetsPerBinding, 0, ""))
	err = measure("against.renewals", "renewals", &leaseRange{source: source})
	return rows, err
}
