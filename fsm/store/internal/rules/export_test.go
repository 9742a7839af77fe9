package rules

import (
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

const (
	MostRead    = mostRead
	ReviewLimit = reviewLimit
	ReviewShare = reviewShare
)

func (r *Rules) IsMisplaced(place uint64, rec record.Record, p record.Packed) bool {
	return r.isMisplaced(place, rec, p)
}
