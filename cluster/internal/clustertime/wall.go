package clustertime

import (
	"cmp"
	"slices"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/survey"
	"github.com/leasehold/leasehold/fsm/binding"
)

// wallReport is a node's wall clock, as of the instant at.
type wallReport struct {
	name string
	wall binding.Time
	at   time.Duration
}

// farthestWall, in the year 2116, is the upper limit for wall clocks: nanoseconds since 1970 must fit into 63 bits.
const farthestWall = binding.Time(1 << 62 / int64(time.Millisecond))

// ReadWall converts a wall clock reading to a binding.Time between 0 and farthestWall.
func ReadWall(w time.Time) binding.Time { return min(max(binding.FromWall(w), 0), farthestWall) }

// medianWall is the median of the wall clocks that nodes have reported to the leader, carried forward to the instant at. There must be a
// report.
func medianWall(reports []wallReport, at time.Duration) binding.Time {
	early, late := middleWalls(reports, at)
	return early + (late-early)/2
}

// middleWalls returns the two wall clocks between which the median lies. They are the same if the number of reports is odd.
func middleWalls(reports []wallReport, at time.Duration) (early, late binding.Time) {
	walls := make([]binding.Time, len(reports))
	for i, r := range reports {
		walls[i] = r.wall.Add(at - r.at)
	}
	slices.Sort(walls)
	return walls[(len(walls)-1)/2], walls[len(walls)/2]
}

// clockAgreement is the result of comparing the voters' wall clocks.
type clockAgreement uint8

const (
	unheard  clockAgreement = iota // too few voters have answered: nothing is known yet
	agreed                         // a majority lies within Config.ClockMaxStep of the median
	disputed                       // no majority lies that close to the median
)

// compareWallClocks returns the median of the reported wall clocks, and whether a majority of all voters lies within maxStep of it. Only then
// may a new leader move cluster time forward to the median.
func compareWallClocks(reports []wallReport, voters int, maxStep time.Duration, at time.Duration) (binding.Time, clockAgreement) {
	majority := voters/2 + 1
	if len(reports) < majority {
		return 0, unheard
	}
	median := medianWall(reports, at)
	near := 0
	for _, r := range reports {
		if d := r.wall.Add(at - r.at).Sub(median); d >= -maxStep && d <= maxStep {
			near++
		}
	}
	if near < majority {
		return median, disputed
	}
	return median, agreed
}

// wallOf returns the wall clock in a server's answer.
func wallOf(a survey.TermAnswer) wallReport {
	return wallReport{name: cmp.Or(contract.PlaceOf(a.Server.Address).Name, string(a.Server.ID)), wall: ReadWall(a.Wall), at: a.At}
}
