package histories

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
)

const second binding.Time = 1000

// event is one entry in the log of a history. Exactly one of call, act, sample and note is set.
type event struct {
	now    binding.Time // the true time, which is also the cluster's
	call   *call
	act    *act
	sample sample
	note   string
}

// sample tells the judge to check the answers of the stores. Its value says at which point of the history the check happens.
type sample uint8

const (
	noSample      sample = iota
	afterStep            // the reports of a step have had time to arrive
	afterReport          // after a single report; more reports may follow, so only faults that cut a customer off are counted
	afterLastStep        // after all outages have ended and the client has renewed its lease
)

// act is what a client has done.
type act struct {
	client int
	does   deed

	// The following fields are set only if the client gets a lease.
	port       int // the port at which the client really is
	storedPort int // the port that the server has stored in the lease, or 0 if it has stored none
	stamp      int64
	until      binding.Time
}

type deed string

const (
	leases   deed = "gets a lease"
	releases deed = "gives the address back"
	leaves   deed = "leaves, and no server knows"
)

// call is one write to the store. Its verb decides which of the other fields are used.
type call struct {
	verb   verb
	server int // the number of the server that the call is about; a tick does not use it
	epoch  uint64
	isHeld bool // the agent could not reach the cluster when it made the call, so the call is delayed

	change binding.Change
	lease  lease // the lease or end that the change reports; set only for the address under test
	begin  store.Statement
	end    store.StatementEnd
	look   proof.Record
}

type verb uint8

const (
	applyChange verb = iota
	beginResync
	endResync
	recordLook
	tick
	beginMaintenance
)

func (c *call) isOfAgent() bool { return c.verb != tick && c.verb != beginMaintenance }
