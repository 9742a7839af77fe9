// Package input is the contract between the inputs of a Kea source and the sender: the roles that an input can have, the messages that it
// sends, and the counters that all inputs share. It imports no input.
package input

import (
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Message is what a Reader or an Asker sends: *Begin, Snapshot, Changes, Removed, End, Gap, Observation, ListNeeded, ReceiptRequest or Answer.
// The rows of a message own their octets, and may be ends of leases.
type Message interface{ isMessage() }

// Begin begins a resync.
type Begin struct {
	Links    []binding.Link            // of Kea's configuration
	AllLinks bool                      // whether Links is complete
	Reserved map[netip.Prefix][]string // see keaconfig.Reservations
	Setup    Setup

	// Memory is the number that a Lister or a database has derived from Kea: see feed.Statement. A lease file has none.
	Memory uint64
	// Since, with a new Memory, is when Kea may have started without its leases. Later leases do not prove that Kea still has the earlier ones.
	Since   time.Time
	Loaded  time.Time // when Kea had surely loaded its leases; zero: not known
	Partial bool      // one of the lease files is gone, so missing leases have not ended
	// Followed means that the agent has read this lease file before, and that only Kea has written it since. So it is no backup.
	Followed bool
	// SQL means that Kea's leases are in an SQL database, which may lose the newest ones while Kea keeps running, or that Kea has lost some in
	// this way. So a lease that Kea does not find may be lost, and need not have ended.
	SQL bool
	// Overwritten has each running lease after which the lease file has an older lease of the same address. Kea has only the older.
	Overwritten []LeaseID

	Database uint64 // of a Journal that reads an SQL database itself: see feed.Proof. It replaces Setup.Database

	Loads    uint64 // control.Health.Loads from before the links were read; 0: Kea does not report it
	Informed bool   // Kea gets the leases of its HA partner, if it has one
}

// LeaseID names one version of a lease.
type LeaseID struct {
	Address     [16]byte
	Transaction uint32 // seconds since 1970
}

// Snapshot has leases as they were at the time Asked or later: a part of the lease file, or a page.
type Snapshot struct {
	Rows  []record.Row
	Asked time.Time
}

// Changes has changes that Kea has just made, in Kea's order.
type Changes struct {
	Rows  []record.Row
	Ended time.Time // the latest time that an end among the rows is dated with; zero: when the sender gets it
}

// Removed has leases that Kea no longer had at the time Asked. The rows have only the address and the last transaction.
type Removed Snapshot

// End ends a resync: Kea has no other leases.
type End struct {
	CompleteUntil time.Time // of a Lister: the list has every lease that Kea gave before this time
	Oldest        int64     // set by a Journal: the time of the oldest transaction; see feed.Sink.DataSince
	ExpiredUntil  int64     // set by a Journal whose resyncs omit reclaimed leases; see feed.Sink.ExpiredUntil
}

// Gap reports that a Journal may lack changes, for example because of an unreadable line.
type Gap struct {
	Reason    string        // for the log
	Unread    record.Unread // the leases that could not be read
	Rewritten bool          // the Journal was overwritten, so the next Changes may be older than the earlier ones
}

// ListNeeded reports that a Journal should be compared with Kea's list. Sending it never blocks.
type ListNeeded struct{}

// ReceiptRequest has capacity 1. The sender puts a channel into it that is closed when the cluster has acknowledged all earlier messages.
type ReceiptRequest chan (<-chan struct{})

// Question asks for the lease of one address.
type Question struct {
	Prefix      netip.Prefix
	Kind        binding.Kind
	Transaction int64 // the last one that was reported for the address, in seconds since 1970
	Cause       Cause
}

// Cause is the reason for a Question.
type Cause uint8

// The causes of a Question.
const (
	UnclearOrder Cause = iota // it is not known which of two reports is newer
	LatePush                  // a push came so long after its transaction that the lease may have changed since
	NotListed                 // a list lacks a lease that was pushed shortly before
	OlderLease                // a lease of a delegated prefix has ended, and Kea may have an older one of the same network
)

// Answer is Kea's answer to a Question.
type Answer struct {
	Question
	Row      *record.Row // nil: Kea has no such lease
	Asked    time.Time
	Failed   bool // Kea did not answer, or may have lost the lease in a restart
	Isolated bool // Kea may lack leases that its HA partner has given, or have old versions of them
}

func (*Begin) isMessage()         {}
func (Snapshot) isMessage()       {}
func (Changes) isMessage()        {}
func (Removed) isMessage()        {}
func (End) isMessage()            {}
func (Gap) isMessage()            {}
func (Observation) isMessage()    {}
func (ListNeeded) isMessage()     {}
func (ReceiptRequest) isMessage() {}
func (Answer) isMessage()         {}

// LateAfter is the longest normal time from a transaction to its push. After it, Kea has delayed the push, which may be out of date.
const LateAfter = 10 * time.Second

// Push is the message of a Pusher: one request of Kea, until the cluster has acknowledged it.
type Push struct {
	Rows    []record.Row // the sender removes those that are out of date
	Arrived time.Time
	KeaTime time.Time // Arrived by Kea's clock
	Conn    uint64    // the number of the connection

	Count, Octets int                    // the size of the request, for the limits of the queue
	Receipts      chan (<-chan struct{}) // capacity 1: the sender's newest receipt. Each run makes a new one
}

// IsLate reports whether r is a lease that was pushed more than LateAfter after its transaction.
func (p *Push) IsLate(r *record.Row) bool {
	return r.Leased() && p.KeaTime.Sub(time.Unix(r.Transaction(), 0)) > LateAfter
}

// Setup is what Kea's configuration says about the other servers that may give leases of its pools, and about its lease times.
type Setup struct {
	Known     bool // the configuration could be read
	Partner   bool // Kea's HA hook has a partner that serves clients too
	NoUpdates bool // Kea's HA hook sends no lease updates

	NamesInterfaces bool // Kea listens on the interfaces that are named, and not on all ("*")
	KeepsExpired    bool // Kea marks an expired lease as reclaimed before it deletes the lease. That is its default

	Name     feed.ServerName
	Pairs    []keaconfig.Pair
	Database uint64 // see feed.Proof; 0: the leases are in no SQL database

	Unstored     string // a warning that Kea may grant leases or renewals without storing them; see feed.Condition.Unstored
	NoRelayData  string // a warning that Kea stores no relay data; from keaconfig.FindNoRelayData
	Skipped      string // a warning that names the skipped parts of the configuration, and the effect
	LacksSubnets bool   // whether the ids of some subnets are missing in the links

	LongestLease uint32 // see feed.Statement
}
