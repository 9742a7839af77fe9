package bench

import (
	"context"

	"github.com/leasehold/leasehold/feed"
)

// Against measures ingest, memory and renewals with half of c.Bindings, in turns with the nodes of another build of the program, which is
// the reference; other is its file. Each turn has a new cluster, and the feeder is this program's for both.
// The error names the build whose cluster did not start or could not be fed.
func Against(ctx context.Context, c Config, other string) ([]Row, error) {
	c.Other = other
	builds, reference := c.builds()
	var measured [2][][]Row
	// The first cluster is slower, because the machine has not used its memory yet. So it does not count.
	for i, which := range append([]int{1}, pairOrder()...) {
		var rows []Row
		err := builds[which].withNewCluster(ctx, func(m *benchRun) (err error) {
			rows, err = m.feedAndRenew()
			return err
		})
		if err != nil {
			return nil, err
		}
		if i > 0 {
			c.Say("%s: %s new bindings/s, %s renewals/s", builds[which].Binary, formatNumber(findRow(rows, "against.ingest").Value),
				formatNumber(findRow(rows, "against.renewals").Value))
			measured[which] = append(measured[which], rows)
		}
	}
	return comparePairs(measured, reference), nil
}

// feedAndRenew feeds an empty cluster new bindings, and then renews them.
func (m *benchRun) feedAndRenew() (rows []Row, err error) {
	n := m.Bindings / 2
	source, err := m.leases(n)
	if err != nil {
		return nil, err
	}
	measure := func(key, name string, source feed.Source) error {
		processor, err := newMeter(m.cluster.Nodes...)
		if err != nil {
			return err
		}
		took, err := m.feed(m.ctx, "ladder", source)
		if err != nil {
			return err
		}
		each, err := processor.microsPerItem(float64(n))
		rows = append(rows, row(key, name, float64(n)/took.Seconds(), "bindings/s", 0, ""), row(key+".processor", "processor time of "+name, each, "µs", 0, ""))
		return err
	}
	if err := measure("against.ingest", "new bindings in a new cluster", source); err != nil {
		return nil, err
	}
	_, most, err := m.settledMemory()
	if err != nil {
		return nil, err
	}
	rows = append(rows, row("against.memory", "memory of the largest node", float64(most-m.emptyMemory)/float64(n), octetsPerBinding, 0, ""))
	err = measure("against.renewals", "renewals in a new cluster", &leaseRange{source: source})
	return rows, err
}
