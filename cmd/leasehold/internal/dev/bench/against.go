package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// Against measures ingest and renewals with half of c.Bindings, in turns with the nodes of another build of the program, which is
// the reference; other is its file. Both figures are in bindings/s. Each turn has a new cluster, and the feeder is this program's for both.
// The error names the build whose cluster did not start or could not be fed.
func Against(ctx context.Context, c Config, other string) ([]Row, error) {
	var ingest, renewals [2]samples // index 0 is this build, 1 is the other
	for i := range 2 * turns {
		which := (i + 1) / 2 % 2 // 0 1 1 0 0 1: neither is always the first
		build := c
		build.Binary = []string{c.Binary, other}[which]
		fed, renewed, err := build.feedNewCluster(ctx)
		if err != nil {
			return nil, fmt.Errorf("measure %s: %w", build.Binary, err)
		}
		c.Say("%s: %s new bindings/s, %s renewals/s", build.Binary, formatNumber(fed), formatNumber(renewed))
		ingest[which], renewals[which] = append(ingest[which], fed), append(renewals[which], renewed)
	}
	beside := func(key, name string, rates [2]samples) Row {
		r := row(key, name+", compared with another build", rates[0].mean(), "bindings/s", rates[1].mean(), "the nodes of "+filepath.Base(other)+", in turns")
		r.Noise = rates[0].noise(rates[1])
		return r
	}
	return []Row{beside("against.ingest", "new bindings", ingest), beside("against.renewals", "renewals", renewals)}, nil
}

// feedNewCluster starts a new cluster, feeds it new bindings, and then renews them. It returns both rates, in bindings per second.
func (c Config) feedNewCluster(ctx context.Context) (fed, renewed float64, err error) {
	const folder = "against"
	m, err := c.start(ctx, folder)
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, m.killCluster(), os.RemoveAll(filepath.Join(c.Dir, folder))) }()
	n := c.Bindings / 2
	source, err := m.leases(n)
	if err != nil {
		return 0, 0, err
	}
	first, err := m.feed(ctx, "ladder", source)
	if err != nil {
		return 0, 0, err
	}
	again, err := m.feed(ctx, "ladder", &leaseRange{source: source})
	if err != nil {
		return 0, 0, err
	}
	return float64(n) / first.Seconds(), float64(n) / again.Seconds(), nil
}
