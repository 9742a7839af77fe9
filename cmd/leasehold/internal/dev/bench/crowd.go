package bench

import (
	"fmt"

	"github.com/leasehold/leasehold/protocol/requestor"
)

const (
	crowdClients = 200 // of each relay
	crowdRounds  = 9
)

// crowded measures until the last of many relays that restart at once has its answer, in clusters that have only their leases.
func (m *benchRun) crowded() error {
	builds, reference := m.builds()
	relays := crowd{relays: crowdRelays, clients: crowdClients}
	queries, err := relays.queries()
	if err != nil {
		return err
	}
	var last [2]samples
	err = alternate(m.ctx, builds, 0, crowdRounds, func(c *benchRun, which, round int) error {
		if round == 0 {
			if _, err := c.feed(m.ctx, "ladder-crowd", relays); err != nil {
				return err
			}
		}
		if _, err := c.settle(restBefore); err != nil {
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
	m.note(medians("crowd.last", fmt.Sprintf("the last of %d relays that restart at once", crowdRelays), "ms", last, reference))
	return nil
}

// restartCrowd lets relays with so many clients each ask the measured cluster at once. It is an error if one gets no answer.
func (m *benchRun) restartCrowd(queries [][]byte, clients int) (restarted, error) {
	r, err := restartTogether(m.ctx, m.cluster.Leasequery(), queries, clients)
	if err == nil && r.gaveUp > 0 {
		err = fmt.Errorf("%d of %d relays had no answer after %d rounds through all nodes", r.gaveUp, len(queries), requestor.DefaultRounds)
	}
	return r, err
}
