package histories

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// recentLook is how old the look of an agent may be that still counts as present.
const recentLook = 3 * second

// presence follows which agents the cluster hears from. It does not ask the store, so all levels are judged alike.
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

// isCurrent reports whether the cluster has all that the servers have. Otherwise it proves no DHCPv4 address free, whatever the store says.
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
	isCovered := absent == 0 || p.layout == database // there one agent reads all
	return present > 0 && isCovered
}
