package table

import "github.com/leasehold/leasehold/fsm/binding"

const (
	Crowd     = crowd
	FirstPart = firstPart
	NextPart  = nextPart
)

func (t *Table) Crowded() holders                            { return t.crowded }
func (t *Table) Spots() map[spot]uint32                      { return t.census.spots }
func (t *Table) Names() map[string]map[binding.LinkID]uint32 { return t.census.names }
