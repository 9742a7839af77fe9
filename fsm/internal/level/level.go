// Package level has the one table from format levels to rules. All nodes must apply a log entry alike, so a changed rule takes effect only when
// the log has raised its level. Code asks for a switch by name, and never compares the number of a level.
//
// To add a level, add a constant and make it Max. Give each changed rule a field in Switches, and turn it on in TurnOn. The old rule stays for
// ever, because every log begins at First. Package fsm also needs the level's snapshot version.
package level

// The format levels.
const (
	First uint32 = iota + 1
	Hashes
	LastTransactions
	Sweeps
	Expiries
	Sessions
	Bounds
	Documents
	IPv4
	Proofs
	Pairs
	Outages
	Versions
	Restores
	Watches

	Max = Watches
)

// Switches says which rules are in force. The zero value has those of the level First.
type Switches struct {
	RollingHash bool // applied entries are hashed, and checkpoints compare the hashes

	EndKeepsLastTransaction bool // an end that no source has reported keeps the time of the client's last transaction
	SweptLeaseMayReturn     bool // any source may send a swept lease again
	ExpiryIsNoTransaction   bool // a report is compared with the last transaction of an expired lease, not with its expiry

	ResyncsPerSession bool // a resync ends only leases that its own server had; operators can end the others
	LinkByEvidence    bool // a lease's address, relay or pool outranks its link name
	RemembersLastTick bool // snapshots say when a tick last had the right to end leases

	BoundedWork bool // leases move to other links, and generations are merged, a part at a time
	SecondClaim bool // a lease remembers one more source or agent that has it
	KeepsRelays bool // a lease that is reported without relay data keeps what it had

	Documents bool // the cluster keeps its policy, and revoked certificates
	IPv4      bool // there are IPv4 leases and links; the leader vouches for their sources

	Proofs   bool // agents prove that their sources are complete; leases are overdue until then
	Contests bool // an IPv4 lease that has lost against another client's is remembered

	ClaimsPerServer bool // no server speaks for another; servers have names, and may be in maintenance
	Patrol          bool // IPv6 leases are extended before they become overdue, and newer leases end overdue ones
	Coverage        bool // events say when a source or a lease was unseen
	EventsOnDemand  bool // events are kept only from their first reader on

	AwaitsSources  bool // after an outage, single sources are awaited
	ManyServers    bool // a source has room for 32 servers, and none that counts is forgotten for another
	SignsPerServer bool // a lost or regained contact, and a new name, say something only about the server that they concern
	DropsUnnamed   bool // a resync that could not name its agent leaves no agent to wait for

	HeldVersions   bool // a version of a lease stays only while a server holds it, so no clock keeps the cluster from agreeing with its servers
	LossWhenSeen   bool // a partner may have every lease from before the look that shows the loss of contact
	KeepsLost      bool // a resync that reports a loss ends no missing lease; after a loss, all older DHCPv6 leases stay for a lifetime
	SparesReplaced bool // a missing lease does not end once it has expired by its server's clock, also if a partner has deleted it

	KeepsNewer       bool // servers that have gone back to older data take no lease with them, even if they agree
	EndsPresumedSoon bool // a lease that only an absent partner may have is judged as soon as that agent is back
	SparesDoubt      bool // a source that has never had a lease has lost none; a partner's agent that returns ends a suspicion
	FirmDoubt        bool // neither restored data nor an absent agent ends the caution after a loss

	Watches      bool // the log says which IPv6 sources an agent watches, and which servers do not write their lease files
	EndlessGrace bool // the grace time may be unlimited, and is by default

	// These change no rule. They say what every node of a cluster at this level understands.
	PackedEntries   bool // log entries may be compressed
	IndexOnRaftPort bool // nodes answer requests for read indexes on Raft's port
	Probes          bool // nodes answer probes on Raft's port
	ChecksForwarded bool // the leader checks who has made a forwarded call
	CallsLeader     bool // followers call their leader by gRPC every few seconds
	ClientIDInEnds  bool // the end of an IPv4 lease may have a client-id
}

// TurnOn turns on the switches that came with exactly this level.
func (s *Switches) TurnOn(level uint32) {
	switch level {
	case Hashes: // 2
		s.RollingHash = true
	case LastTransactions: // 3
		s.EndKeepsLastTransaction = true
	case Sweeps: // 4
		s.SweptLeaseMayReturn = true
	case Expiries: // 5
		s.ExpiryIsNoTransaction = true
	case Sessions: // 6
		s.ResyncsPerSession, s.LinkByEvidence, s.RemembersLastTick = true, true, true
		s.PackedEntries, s.IndexOnRaftPort = true, true
	case Bounds: // 7
		s.BoundedWork, s.SecondClaim, s.KeepsRelays = true, true, true
	case Documents: // 8
		s.Documents, s.Probes = true, true
	case IPv4: // 9
		s.IPv4 = true
	case Proofs: // 10
		s.Proofs, s.Contests, s.ChecksForwarded = true, true, true
	case Pairs: // 11
		s.ClaimsPerServer, s.Patrol, s.Coverage, s.EventsOnDemand = true, true, true, true
	case Outages: // 12
		s.AwaitsSources, s.ManyServers, s.SignsPerServer, s.DropsUnnamed = true, true, true, true
	case Versions: // 13
		s.HeldVersions, s.LossWhenSeen, s.KeepsLost, s.SparesReplaced = true, true, true, true
	case Restores: // 14
		s.KeepsNewer = true
		s.EndsPresumedSoon = true
		s.SparesDoubt = true
		s.FirmDoubt = true
		s.CallsLeader = true
		s.ClientIDInEnds = true
	case Watches: // 15
		s.Watches, s.EndlessGrace = true, true
	}
}

// Raise turns on the switches of all levels up to this one. It turns none off.
func (s *Switches) Raise(level uint32) {
	for l := First; l <= min(level, Max); l++ {
		s.TurnOn(l)
	}
}

// At returns the switches of a level.
func At(level uint32) (s Switches) {
	s.Raise(level)
	return s
}
