package copies

import (
	"bytes"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Time is cluster time.
type Time = binding.Time

// rounding is the largest difference, in milliseconds, between two reported times of one transaction. The times differ because servers write whole seconds.
const rounding = record.ExpiryRounding

func distance(x, y Time) Time { return max(x-y, y-x) }

// Server is what the cluster knows of a DHCP server at present. All facts of one server point to the same Server.
type Server struct {
	Source     uint16
	SourceName string
	// Agent is the name of the server's agent. It is empty if the facts come from a command, or from a feeder that the cluster has forgotten.
	Agent string
	// Runs is true if the feeder is an agent, even while that agent is down. Any other feeder may stop at any time, and may never report that its leases
	// have ended.
	Runs bool

	// Maintenance is the time at which the server's maintenance began. It is 0 if the server is not in maintenance.
	Maintenance Time
	// HasPartner is true if the source has another server with its own copy of the leases. Servers without an agent and servers in maintenance are ignored.
	HasPartner bool
	// IsOnlyWitness is true if the server's agent is the only agent of the source, and the server may have a partner whose leases no agent reports.
	IsOnlyWitness bool
	// Database identifies the server's lease database. Agents that read the same database have the same value. It is 0 if no database is known.
	Database uint64

	Looked         Time // the agent's last look (check of its server): the cluster has all leases that the server had at this time
	PartnersLooked Time // the oldest Looked among the server's partners (see HasPartner); record.Never if there is no partner
	Complete       Time // all renewals in the source before this time have been reported

	Apart              Time // the last time at which an agent saw that a server of this source had no contact with its partner
	AloneFrom, AloneTo Time // the last period in which this server had no contact with its partner

	WentBack   Time   // the start of the last resync that showed that the server has lost data or has returned to older data
	WentBackTo uint32 // the Origin.Memory of that resync; 0 if the loss did not change the Memory, as when a lease table is emptied
}

// counts reports whether the server has an agent and is not in maintenance.
func (s *Server) counts() bool { return s.Runs && s.Maintenance == 0 }

// allLookedSince reports whether the agents of this server and of all its partners have checked their servers later than the time t. The cluster then knows
// all that these servers did up to t. This server itself is ignored if it has no agent or is in maintenance.
func (s *Server) allLookedSince(t Time) bool {
	return s.PartnersLooked > t && (s.Looked > t || !s.counts())
}

// Lease is a lease as a server has reported it.
type Lease struct {
	Kind                   binding.Kind
	IAID, Preferred, Valid uint32 // Valid is 0 if only an end was reported
	// Stamp is the time of the last transaction by the clock of the server that granted the lease, in seconds modulo 2^32. It may be 0 if only an end was
	// reported.
	Stamp                    uint32
	LastTransaction          Time
	DUID                     []byte
	Chain, LinkName, Options []byte
}

// Expiry returns when the lease runs out, or record.Never.
func (l *Lease) Expiry() Time { return record.ExpiryOf(l.Valid, l.LastTransaction) }

// End says how a server has ended a lease. A higher value is stronger evidence that the client has stopped using the address. A fact can have an End and
// still be Held, because a restore from a backup can bring an ended lease back.
type End uint8

// The values of End.
const (
	NoEnd       End = iota // the server still has the lease, or the lease has disappeared for no known reason
	Overwritten            // another client's lease has replaced the lease
	Deleted                // an operator or the partner has deleted the lease, or the server has written a release as a deletion
	Released               // the client has released or declined the lease, or the server has deleted it and then given the address to another client
)

// Fact is the newest state that one server has reported of one client at one port.
type Fact struct {
	Lease
	Server   *Server
	ClientID []byte // only in DHCPv4; it distinguishes clients with the same hardware address
	Port     []byte // identifies where the client is attached: the relay chain in DHCPv6, option 82 in DHCPv4
	HasPort  bool   // whether the server knows the port
	At       Time   // the time of the transaction according to its first report. A later report of the same transaction may use a wrong clock
	Seen     Time   // when the cluster received the last report of the lease or of its end

	// Held is true if the server has this lease at present. DESIGN.md has two names for a fact that is neither Held nor ended: "missing" if Unseen is true,
	// and "lost" otherwise.
	Held bool
	// Renewed is true if the server has since had a later lease of this client.
	Renewed bool
	// Passed is true if the server has since had a later lease of another client, or of this client at another port.
	Passed bool
	// Unseen is true if the lease disappeared from the server between two sessions of the agent, and there is no sign that the server has lost data.
	Unseen bool

	End    End
	EndAt  Time          // when the lease ended, according to the agent
	Reason binding.State // the reason for the end, as subscribers see it
	Delay  uint16        // how many seconds before Seen the agent had read the end; 0 if that is not known

	Origin
	Replaced bool // a resync in progress has listed a later lease of this client, but has not listed this lease
	Shadowed bool // a resync in progress has listed a later end of another client's lease at this address, but has not listed this lease

	Verdict
	isRemoved bool
	worth     uint8 // Prune sets this to a worthOf constant, and removes the facts with the lowest value first
}

// Origin identifies the newest resync that the agent had begun when it last reported a lease.
type Origin struct {
	Generation      uint8
	IsListed        bool   // whether Generation is valid. It stays valid only while a later resync must check whether the server still has the lease
	Memory, Session uint32 // Memory changes when the server may have lost data, and Session when its agent restarts
	Began           Time   // when the resync began; 0 if that is not known
}

// Verdict holds the results of the last call of Derive for one fact.
type Verdict struct {
	Use      Use
	Settled  bool // Use is Gone, and stays Gone whatever the cluster later learns about the state of the servers
	IsAnswer bool // this fact is Answer.Owner
	IsClaim  bool // the lease in the store's table refers to this fact's source and generation, as its owner or as a further claim
	Withheld bool // DHCPv4 only: a query for this fact's address or client must not get the answer "no lease"
	Conflict binding.ConflictKind
	Since    Time // when the conflict began

	IsNewConflict bool // whether Conflict began in the last call of Derive. Codec does not store this field
}

// Facts is the list of all facts of one address, the oldest first.
type Facts []Fact

// HasLease reports whether the server has reported the lease itself, and not only its end.
func (x *Fact) HasLease() bool { return x.Valid != 0 }

// IsOfClient reports whether two facts are of one client. A missing client-id matches any other, because a server may remove the client-id from a
// lease.
func (x *Fact) IsOfClient(y *Fact) bool {
	if x == y {
		return true
	}
	if x.IAID != y.IAID || !bytes.Equal(x.DUID, y.DUID) {
		return false
	}
	return len(x.ClientID) == 0 || len(y.ClientID) == 0 || bytes.Equal(x.ClientID, y.ClientID)
}

// isLacking reports whether the lease x has disappeared from its server without a known end.
func (x *Fact) isLacking() bool { return !x.Held && x.End == NoEnd }

func (x *Fact) isAtPortOf(y *Fact) bool { return x.HasPort == y.HasPort && bytes.Equal(x.Port, y.Port) }

// mayBeAtPortOf is like isAtPortOf, but an unknown port matches any other.
func (x *Fact) mayBeAtPortOf(y *Fact) bool { return !x.HasPort || !y.HasPort || x.isAtPortOf(y) }

// IsCopyOf reports whether two leases of one client come from the same transaction. That is the case if their stamps are equal. The stamp of a lease
// without a port may also be one second older: a dhcpd sends no port to its partner, and the partner's copy may be dated one second early.
func (x *Fact) IsCopyOf(y *Fact) bool {
	later := x.stampAfter(y)
	return later == 0 || (later == -1 && !x.HasPort) || (later == 1 && !y.HasPort)
}

// stampAfter returns by how many seconds the stamp of x is later than that of y.
func (x *Fact) stampAfter(y *Fact) int32 { return int32(x.Stamp - y.Stamp) }

// has reports whether f is true for one of the facts.
func (all Facts) has(f func(*Fact) bool) bool {
	for i := range all {
		if f(&all[i]) {
			return true
		}
	}
	return false
}

// Remove removes the facts for which f returns true. It calls f for all facts before it removes any, so f may read the other facts. Pointers to elements of
// the list are not valid afterwards.
func (all *Facts) Remove(f func(*Fact) bool) {
	isAny := false
	for i := range *all {
		x := &(*all)[i]
		x.isRemoved = f(x)
		isAny = isAny || x.isRemoved
	}
	if isAny {
		*all = slices.DeleteFunc(*all, func(x Fact) bool { return x.isRemoved })
	}
}
