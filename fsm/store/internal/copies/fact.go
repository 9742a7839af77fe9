package copies

import (
	"bytes"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Time is cluster time.
type Time = binding.Time

// rounding is by how many milliseconds two times of one transaction may differ, because servers write whole seconds.
const rounding = record.ExpiryRounding

func distance(x, y Time) Time { return max(x-y, y-x) }

// Server is what the cluster knows of a DHCP server at present. All facts of one server point to the same Server.
type Server struct {
	Source     uint16
	SourceName string
	Agent      string // empty: the facts come from a command, or from a feeder that is gone
	Runs       bool   // whether an agent watches the server. Other programs may stop at any time, and never withdraw their reports

	Maintenance   Time   // since when the server is in maintenance, and so does not count; 0: it counts
	HasPartner    bool   // whether another server of its source counts, and has data of its own
	IsOnlyWitness bool   // the server may have a partner that has no agent in this source
	Database      uint64 // equal for agents that read one database; else 0

	Looked         Time // the cluster has all that the server had at this time
	PartnersLooked Time // like Looked, for all other servers of the source that count
	Complete       Time // all renewals in the source before this time have been reported

	Apart              Time // when an agent last saw a server of its source without its partner
	AloneFrom, AloneTo Time // the last period in which this server had no contact with its partner

	Memory   uint32 // the Memory of the server's newest resync
	WentBack Time   // the begin of the last resync that showed that the server's data went back
}

// counts reports whether a running agent speaks for the server.
func (s *Server) counts() bool { return s.Runs && s.Maintenance == 0 }

// allLookedSince reports whether the cluster knows what all servers of the source did up to t.
func (s *Server) allLookedSince(t Time) bool {
	return s.PartnersLooked > t && (s.Looked > t || !s.counts())
}

// Lease is a lease as a server has reported it.
type Lease struct {
	Kind                     binding.Kind
	IAID, Preferred, Valid   uint32 // Valid is 0 if only an end was reported
	Stamp                    uint32 // the last transaction by the granting server's clock, in seconds modulo 2^32. An end may have none
	LastTransaction          Time
	DUID                     []byte
	Chain, LinkName, Options []byte
}

// Expiry returns when the lease runs out, or record.Never.
func (l *Lease) Expiry() Time { return record.ExpiryOf(l.Valid, l.LastTransaction) }

// End says how a server has ended a lease. After a restore, the server may hold the lease again. A higher value is stronger evidence that the client
// has left.
type End uint8

// The values of End.
const (
	NoEnd       End = iota // the server still holds the lease, or lacks it for no known reason
	Overwritten            // another client's lease has replaced the lease
	Deleted                // by an operator, by the partner, or by a release that looks like a deletion
	Released               // released or declined; or deleted, and then given to another client
)

// Fact is the newest state that one server has reported of one client at one port.
type Fact struct {
	Lease
	Server   *Server
	ClientID []byte // only in DHCPv4; it distinguishes clients with the same hardware address
	Port     []byte // the relay chain, or option 82
	HasPort  bool   // false: the server does not know the port
	At       Time   // the time of the transaction, as first read. A later reading may use a wrong clock
	Seen     Time   // when the cluster got the lease or its end

	Held    bool // the server's present copy. A fact that is neither held nor ended is missing if Unseen, and otherwise lost
	Renewed bool // the server has since had a later lease of this client
	Passed  bool // the server has since had a later lease of another client, or at another port
	Unseen  bool // the lease left the server between two sessions of the agent, and nothing says that the data went back

	End    End
	EndAt  Time          // as the agent dates the end
	Reason binding.State // the name of the end, for subscribers

	Origin
	Replaced bool // a running resync has listed a later lease of this client, but not this lease
	Shadowed bool // a running resync has listed another client's later end, and not this lease

	Verdict
	isRemoved bool
	worth     uint8 // see Prune
}

// Origin names the resync after which a lease was reported last.
type Origin struct {
	Generation      uint8
	IsListed        bool   // whether Generation is valid. A fact keeps its generation only while a later resync must judge it
	Memory, Session uint32 // Memory changes when the server may have lost data, and Session when its agent restarts
}

// Verdict is what Derive has last found of a fact.
type Verdict struct {
	Use      Use
	Settled  bool // the fact is gone, and no later news about servers can change that
	IsAnswer bool // the address has this server's lease
	IsClaim  bool // the lease in the table names this fact's server and generation
	Withheld bool // DHCPv4: neither its address nor its client may get the answer "no lease"
	Conflict binding.ConflictKind
	Since    Time // when the conflict began

	IsNewConflict bool // the last Derive has found the conflict. This is not stored
}

// Facts are those of one address, the oldest first.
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

// isLacking reports whether the server of x no longer holds the lease, for no known reason.
func (x *Fact) isLacking() bool { return !x.Held && x.End == NoEnd }

func (x *Fact) isAtPortOf(y *Fact) bool { return x.HasPort == y.HasPort && bytes.Equal(x.Port, y.Port) }

// IsCopyOf reports whether two leases of one client come from the same transaction. The partner of a dhcpd gets no port, and may date its copy a
// second early.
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

// Remove removes the facts for which f is true. It first calls f for all of them. Pointers into the facts are not valid afterwards.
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
