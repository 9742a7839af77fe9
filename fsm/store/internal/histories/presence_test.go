package histories

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// An agent counts as absent if its last look (its check of its server) is older than recentLook.
const recentLook = 3 * second

// presence tracks which agents are in contact with the cluster. It does not ask the store, so that all format levels are judged by the same standard.
type presence struct {
	kind
	looks         [2]proof.Record
	inMaintenance [2]bool
}

func (p *presence) note(c *call) {
	switch c.verb {
	case beginMaintenance:
		p.inMaintenance[c.server] = true
	case beginResync, applyChange:
		p.inMaintenance[c.server] = false
	case recordLook:
		hasMet := c.look.Partner == proof.Updated && p.looks[c.server].Partner != proof.Updated
		if hasMet {
			p.inMaintenance = [2]bool{}
		}
		p.looks[c.server] = c.look
	}
}

// isCurrent reports whether recent looks prove that the cluster has all the data of the servers. Without that proof, a real cluster calls no DHCPv4
// address free, whatever its store says.
func (p *presence) isCurrent(now binding.Time) bool {
	present, absent := 0, 0
	for server := range p.serverCount() {
		switch {
		case p.inMaintenance[server]:
		case p.looks[server].Complete >= now-recentLook:
			present++
		default:
			absent++
		}
	}
	isCovered := absent == 0 || p.layout == database // with a shared database, one agent is enough to read all leases
	return present > 0 && isCovered
}
