// Package level has the one table from format levels to rules. All nodes must apply a log entry alike, so a changed rule takes effect only when
// the log has raised its level. Rules ask for a switch by name. Only the readers of old formats compare numbers.
//
// The store has the rules of Floor, and a switch for each rule that Max changes. CONTRIBUTING.md says how a release raises the floor.
package level

const (
	Floor uint32 = 14 // the level of the last release
	Max   uint32 = 15 // the newest level that this version reads
)

// Switches says which rules are in force. The zero value has those of Floor.
type Switches struct {
	Watches      bool // the log says which IPv6 sources an agent watches, and which servers do not write their lease files
	EndlessGrace bool // the grace time may be unlimited, and is by default
	ChangedPools bool // a missing lease outside the pools of its subnet is no sign of a loss
	Facts        bool // the store keeps what each server has, and derives the lease of an address
	Zstandard    bool // entries are compressed with Zstandard, in place of S2
}

// At returns the switches of a level.
func At(level uint32) Switches {
	on := level > Floor
	return Switches{Watches: on, EndlessGrace: on, ChangedPools: on, Facts: on, Zstandard: on}
}
