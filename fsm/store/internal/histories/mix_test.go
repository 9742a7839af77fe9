package histories

import (
	"slices"
	"strings"
)

// mix is a list of steps, from which the steps of a history are chosen at random. A step that is listed several times is chosen more often.
type mix struct {
	number int // selects the mix in the flag -mix
	name   string
	steps  string
	// isCalm says that no address is given twice, no data is lost and all clocks are right. In such a mix, the store must never give an answer that cuts a
	// customer off.
	isCalm bool
}

// These words in the steps of a mix are options for the whole history. If one of them is chosen as a step, nothing happens.
const (
	grantsTwice = "twice"         // a server may grant an address that is in use
	beginsTwice = "twice-at-once" // the partners begin without contact, and each of them grants the address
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

// group is a set of kinds whose faults are counted together. Give a new feature of the model a new group, so that the counts of the existing groups stay
// comparable with earlier runs.
type group struct {
	name      string
	kinds     []kind
	moreSteps string // steps that are added to each mix in this group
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

// kindOf returns the kind for a seed. Consecutive seeds cycle through the group's kinds, so that each kind is played equally often.
func (g group) kindOf(seed uint64) kind { return g.kinds[seed%uint64(len(g.kinds))] }

func (g group) stepsOf(m mix) []string {
	return slices.Concat(strings.Fields(m.steps), strings.Fields(g.moreSteps))
}
