package histories

import (
	"slices"
	"strings"
)

// mix is the steps from which a history is drawn. A step that it has several times is more likely.
type mix struct {
	number int // for the flag -mix
	name   string
	steps  string
	isCalm bool // no address is given twice, no data is lost and all clocks are right: so no harm has an excuse
}

// These words of a mix change the whole history. When they are drawn as a step, nothing happens.
const (
	grantsTwice = "twice"         // a server may grant an address that is in use
	beginsTwice = "twice-at-once" // partners begin apart, and each grants the address
)

func mixes() []mix {
	const everyday = "grant grant grant grant renew renew move move release release release agent agent line "
	return []mix{
		{1, "agents away", everyday, true},
		{2, "outages", everyday + "server server cut", true},
		{3, "splits", everyday + "server cut cut cut twice grant", false},
		{4, "restores", everyday + "server cut backup backup restore restore restore-both lose wipe twice", false},
		{5, "clocks", everyday + "server server cut clock clock", false},
		{6, "all", everyday + "server cut cut backup restore restore-both lose wipe clock clock twice", false},
		{7, "given twice", "twice-at-once " + everyday + "release server cut cut cut twice", false},
	}
}

// group is kinds whose faults are counted together. What is new in the model gets a new group, so that the counts of the others stay comparable.
type group struct {
	name      string
	kinds     []kind
	moreSteps string // added to each mix
}

const basicGroup = "basic"

func groups() []group {
	const rare = "decline unicast unicast"
	basic := append(pairKinds(pair), kind{single, kea2, ipv6}, kind{single, kea2, ipv4})
	return []group{
		{basicGroup, basic, ""},
		{"declines", basic, rare},
		{"database", keaKinds(database), rare},
		{"sources", pairKinds(twoSources), rare},
	}
}

// kindOf takes the kinds in turn, so that a range of seeds has equally many of each.
func (g group) kindOf(seed uint64) kind { return g.kinds[seed%uint64(len(g.kinds))] }

func (g group) stepsOf(m mix) []string {
	return slices.Concat(strings.Fields(m.steps), strings.Fields(g.moreSteps))
}
