package bench

import (
	"fmt"
	"time"
)

const (
	restBefore = 5 * time.Second  // time for the nodes to finish the work that follows a start and an ingest
	restWindow = 10 * time.Second // duration of one measurement
)

// measureIdle measures the processor time of nodes that have bindings and nothing to do.
func (m *benchRun) measureIdle() error {
	builds, reference := m.builds()
	bindings := m.Bindings / 10 * 2 // even, because a client has two bindings
	var leaders, followers [2]samples
	err := alternateBuilds(m.ctx, builds, bindings, turns, func(c *benchRun, which, _ int) error {
		leader, err := c.awaitStableLeader(restBefore)
		if err != nil {
			return err
		}
		var nodes [benchNodes]samples
		if err := c.sampleProcessorUse(&nodes, func() error { return wait(m.ctx, restWindow) }); err != nil {
			return err
		}
		follower := append(nodes[(leader+1)%benchNodes], nodes[(leader+2)%benchNodes]...).mean()
		m.Say("%s: the leader takes %.2f %% of a core, a follower %.2f %%", c.Binary, nodes[leader][0], follower)
		leaders[which], followers[which] = append(leaders[which], nodes[leader]...), append(followers[which], follower)
		return nil
	})
	if err != nil {
		return err
	}
	m.note(medianRow("rest.leader", fmt.Sprintf("the leader at rest, with %d bindings", bindings), "% of a core", leaders, reference))
	m.note(medianRow("rest.follower", fmt.Sprintf("a follower at rest, with %d bindings", bindings), "% of a core", followers, reference))
	return nil
}
