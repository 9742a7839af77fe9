// Package level maps each format level to the rules that apply at that level. All nodes must apply a log entry in the same way, so a changed rule takes
// effect only after a log entry has raised the level. Code that implements a rule tests a named field of Switches. Only the code that reads old formats
// compares level numbers.
//
// The store implements the rules of level Floor. Switches has a field for each rule that differs at level Max. CONTRIBUTING.md says how a release raises
// Floor.
package level

const (
	Floor uint32 = 14 // the level of the last release
	Max   uint32 = 15 // the newest level that this version reads
)

// Switches says which rules are in force. The zero value selects the rules of level Floor.
type Switches struct {
	Watches      bool // the log says which IPv6 sources an agent watches, and which servers do not write their lease files
	EndlessGrace bool // the grace time may be unlimited, and unlimited is the default
	ChangedPools bool // a resync may omit a lease outside the pools of its subnet, and the store does not suspect data loss
	Facts        bool // the store keeps what each server has reported, and derives the lease of an address from these reports
	Zstandard    bool // entries are compressed with Zstandard, in place of S2
}

// At returns the switches of a level.
func At(level uint32) Switches {
	on := level > Floor
	return Switches{Watches: on, EndlessGrace: on, ChangedPools: on, Facts: on, Zstandard: on}
}
