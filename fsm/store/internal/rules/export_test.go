package rules

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

const (
	ReviewLimit = reviewLimit
	ReviewShare = reviewShare
	SweepShare  = sweepShare
)

func (r *Rules) IsMisplaced(place uint64, rec record.Record, p record.Packed) bool {
	return r.isMisplaced(place, rec, p)
}

func (r *Rules) MovePrefixesWithAddress(duid []byte, e *record.Entry) {
	r.movePrefixesWithAddress(duid, e)
}

type (
	ReportedEnd = reportedEnd
	DueLease    = dueLease
)

const (
	EndIsForOtherLease = endIsForOtherLease
	EndIsTooOld        = endIsTooOld
	EndIsDeletion      = endIsDeletion
	EndIsExpiry        = endIsExpiry
	EndIsTransaction   = endIsTransaction

	DueAwaitsPartner = dueAwaitsPartner
	DueDeleted       = dueDeleted
	DueOverdue       = dueOverdue
	DueExpired       = dueExpired
	DueSuperseded    = dueSuperseded
)

func (r *Rules) JudgeReportedEnd(by *source.Reporter, c *binding.Change, stored *table.Stored) ReportedEnd {
	return r.judgeReportedEnd(by, c, new(record.Entry), stored)
}

func (r *Rules) JudgeDue(stored *table.Stored) DueLease {
	return r.judgeDue(stored.Place, stored.DUID, &stored.Entry)
}
