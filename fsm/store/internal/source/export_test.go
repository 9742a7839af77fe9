package source

import "github.com/leasehold/leasehold/fsm/binding"

const SeveralAgents = severalAgents

var (
	IsAgentEpoch   = isAgentEpoch
	IsCommandEpoch = isCommandEpoch
)

type Resync = resync

func (src *Source) Resyncs() []Resync                                 { return src.resyncs }
func (src *Source) NewestResync(epoch uint64) *Resync                 { return src.newestResync(epoch) }
func (src *Source) Witnessed(now binding.Time) (binding.Time, string) { return src.witnessed(now) }
func (c *completeness) Agents() []Agent                               { return c.agents }
func (c *completeness) Agent(name string) *Agent                      { return c.agent(name) }
