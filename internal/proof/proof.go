package proof

import (
	"bytes"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Partner says whether a DHCP server has the leases of the other servers of its source. The values are stored in the log.
type Partner uint8

// The values of Partner.
const (
	None    Partner = iota // the server works alone
	Shared                 // the server has the leases that the other servers have granted in its pools
	Apart                  // the server has a partner, and may lack the partner's leases
	Assumed                // the feeder does not report the state; this is treated like Shared
	Updated                // the server receives its partner's leases as updates, which may arrive late
	Down                   // an operator has told the server that its partners are down
)

// Covers reports whether an agent's proof also counts for the other agents of its source.
func (p Partner) Covers() bool { return p == Shared || p == Assumed || p == Down }

// KeyKind is what a DHCPv4 query asks by.
type KeyKind uint8

// The kinds of Key.
const (
	Other KeyKind = iota // a query that only a look at all leases can answer
	Address
	HardwareAddress
	ClientID
)

// Key is what a DHCPv4 query asks for. Value is empty for the kind Other.
type Key struct {
	Kind  KeyKind
	Value []byte
}

// Equal reports whether two keys are the same.
func (k Key) Equal(other Key) bool { return k.Kind == other.Kind && bytes.Equal(k.Value, other.Value) }

// Look is the answer of one agent to a request for a look.
type Look struct {
	Agent    string
	Fresh    bool  // whether the agent has looked at all leases after the request
	Checked  []Key // the keys that it has looked up after the request
	Partner  Partner
	Database uint64         // see Record
	LeftOut  []netip.Prefix // from Summarize: the leases that the cluster lacks
}

// Proves reports whether the cluster has every lease with this key that the agent's server had when the request was made.
func (l *Look) Proves(k Key) bool {
	if !l.Fresh && !slices.ContainsFunc(l.Checked, k.Equal) {
		return false
	}
	if a, ok := netip.AddrFromSlice(k.Value); ok && k.Kind == Address {
		return !Overlaps(l.LeftOut, netip.PrefixFrom(a, a.BitLen()))
	}
	return len(l.LeftOut) == 0 // a lease that was left out may be any client's
}

// Set holds the answers to one request.
type Set struct {
	Index uint64            // the answers count only for a state that has applied the log up to this index
	Looks map[string][]Look // by source
}

// Prover asks the agents to look at their servers.
type Prover interface {
	// AwaitProof returns the answers of the agents whose servers may have a lease with one of the keys. It waits for a slow agent no longer
	// than wait.
	AwaitProof(ctx context.Context, keys []Key, wait time.Duration) (*Set, error)
}

// Doubt says why the cluster cannot prove that there is no lease. The zero value means that it can.
type Doubt struct {
	Source string // the source that may have the lease; empty if no source has sent all its leases yet
	Is     bool
}

// Judge is a view that decides whether a Set proves a negative answer. In its methods, now is the cluster time at which the Set was requested.
type Judge interface {
	// JudgeAddress returns the status of an address that has no lease in force. holder is the number of the source whose lease of the address
	// has run out and not ended yet, or 0.
	JudgeAddress(s *Set, a netip.Addr, holder uint16, now binding.Time) (binding.Vacancy, Doubt)
	// JudgeClients returns whether the view has all leases with a key that is no address. matches reports whether a lease has that key. It
	// also gets leases that have ended, and that only some server still has; their State is not Active.
	JudgeClients(s *Set, k Key, matches func(duid []byte, e *binding.Entry) bool, now binding.Time) Doubt
	// AppendPools appends the IPv4 pools of all sources to dst. A pool covers both leased and free addresses. The appended pools are sorted by address,
	// and do not overlap.
	AppendPools(dst []binding.Pool) []binding.Pool
	// HasSeveralSources reports whether the address is in pools of more than one source.
	HasSeveralSources(a netip.Addr) bool
}

// View is a read-only state of the leases, with all methods that queries need.
type View interface {
	binding.History
	Judge
}

// Record is what the log keeps of an agent's newest look.
type Record struct {
	Source   uint16 // the source's number
	Agent    string
	Complete binding.Time // the cluster has every lease that the server had at this time, except those of LeftOut
	Partner  Partner
	Polls    bool // whether the agent finds changes only by listing all leases from time to time
	Runs     bool // whether it runs as an agent. Other programs may end at any time, so leases do not wait for them
	Sole     bool // whether no other agent of the source is connected
	LeftOut  []netip.Prefix

	Database uint64       // with Shared: identifies the database that the agent reads; 0 if there is none, or the agent does not say
	Contact  binding.Time // up to when the agent has sent all that its server's partners had granted in its subnets; 0: never. With Apart: when contact was lost
	Replaces string       // an agent that is absent although all servers of this agent's pair have one that is connected

	// The following fields are used from format level 15 on.
	Watch     Watch
	Unwritten uint64 // the epoch of the agent's session, if its server runs without writing its lease file; else 0
	InContact bool   // with Apart: the pair works, and the agent only cannot show that the partner sends its leases
}

// HasLook reports whether the record has data about a look, which is an agent's check of its server. If not, only the fields Watch and Unwritten carry
// information.
func (r *Record) HasLook() bool { return r.Complete != 0 || r.Polls }

// Watch says whether an agent is currently following the lease changes of its server. The values are stored in the log.
type Watch uint8

// The values of Watch.
const (
	NoWatch  Watch = iota // the agent is silent, or cannot read its server
	Starting              // the agent is still sending all leases of its server
	Watching
)

// Agent is the state of an agent that the cluster knows.
type Agent struct {
	Record
	Host         string       // the name of its host, if the agent has the name of its server
	MayBeRenamed bool         // whether it has given no proof since an agent came that may have taken its place
	Maintenance  binding.Time // since when its server does not count, because an operator has said so; 0: it counts
	Untracked    bool         // whether the cluster does not know which ended IPv4 leases its server still has
	NeedsResync  bool         // whether the leader should ask it for a resync
	Stale        []netip.Addr // IPv4 leases that have ended, and that its server still has
}

// Status is how complete the cluster's leases of one source are.
type Status struct {
	Expected bool         // whether an agent is expected, so that leases end by the clock only up to Complete
	Pushed   bool         // whether a command has pushed all leases of the source, so that it needs no proof
	Listed   bool         // whether the source has begun a resync, or defines links: without that, it only has single pushed leases
	Complete binding.Time // the source is complete up to this time; 0 if it has never been complete
	Seen     binding.Time // up to this time, agents have seen each of the source's leases at some server
	Agents   []Agent      // sorted by name
	Waits    []string     // the agents for whose leases no other agent has a newer proof
	Alone    bool         // whether Complete is held back because the only agent's server is apart from a partner without an agent

	Overdue          uint64       // leases that have run out, and are kept because the source is not complete past that time
	OverdueElsewhere uint64       // overdue leases of other sources that this source has, too
	OverdueUntil     binding.Time // the grace time of the oldest overdue lease ends at this time, or later
	LostAt           binding.Time // when it was last found that a DHCPv6 server has lost data; 0: never
	Contested        int          // IPv4 leases of this source whose address another source has given to another client
	Displaced        []netip.Addr // IPv4 addresses whose leases a pair has overwritten, while their clients may still use them
}

// ReboundBy returns by when a DHCPv6 client that still uses its lease has asked every server to extend it. That is a little after the usual T2
// (RFC 8415 21.21). valid is in seconds.
func ReboundBy(lastTransaction binding.Time, valid uint32) binding.Time {
	return lastTransaction + binding.Time(valid)*1000*5/6
}
