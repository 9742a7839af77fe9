package bench

import (
	"fmt"

	"github.com/leasehold/leasehold/protocol/requestor"
)

const (
	crowdClients = 200 // clients of each relay
	crowdRounds  = 9
)

// measureCrowd restarts many relays at once, and measures the time until the last one has its answer. It uses new clusters that hold only the
// leases of these relays.
func (m *benchRun) measureCrowd() error {
	builds, reference := m.builds()
	relays := crowd{relays: crowdRelays, clients: crowdClients}
	queries, err := relays.queries()
	if err != nil {
		return err
	}
	var last [2]samples
	err = alternateBuilds(m.ctx, builds, 0, crowdRounds, func(c *benchRun, which, round int) error {
		if round == 0 {
			if _, err := c.feed(m.ctx, "ladder-crowd", relays); err != nil {
				return err
			}
		}
		if _, err := c.awaitStableLeader(restBefore); err != nil {
			return err
		}
		r, err := c.restartCrowd(queries, relays.clients)
		if err != nil {
			return err
		}
		m.Say("%s: the last relay after %.0f ms, %d connections closed without an answer", c.Binary, ms(r.quantile(100)), r.refused)
		last[which] = append(last[which], ms(r.quantile(100)))
		return nil
	})
	if err != nil {
		return err
	}
	m.note(medianRow("crowd.last", fmt.Sprintf("the last of %d relays that restart at once", crowdRelays), "ms", last, reference))
	return nil
}

// restartCrowd sends all queries to the cluster at once, one for each relay. Each answer must have the given number of clients. It returns an
// error if a relay gets no answer.
func (m *benchRun) restartCrowd(queries [][]byte, clients int) (restartResult, error) {
	r, err := restartTogether(m.ctx, m.cluster.Leasequery(), queries, clients)
	if err == nil && r.gaveUp > 0 {
		err = fmt.Errorf("%d of %d relays had no answer after %d rounds through all nodes", r.gaveUp, len(queries), requestor.DefaultRounds)
	}
	return r, err
}
