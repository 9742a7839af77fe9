package histories

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
)

const second binding.Time = 1000

// event is one moment of a history. It has a call, an act, a sample or a note.
type event struct {
	now    binding.Time // the true time, which is also the cluster's
	call   *call
	act    *act
	sample sample
	note   string
}

// sample tells the judge to look at the answers.
type sample uint8

const (
	noSample      sample = iota
	afterStep            // the reports of a step have had time to arrive
	afterReport          // other reports are on their way, so only harm counts
	afterLastStep        // all is mended, and the client has renewed
)

// act is what a client has done.
type act struct {
	client int
	does   deed

	// Of a lease:
	port       int // where the client is
	storedPort int // what the server has written; 0: no port
	stamp      int64
	until      binding.Time
}

type deed string

const (
	leases   deed = "gets a lease"
	releases deed = "gives the address back"
	leaves   deed = "leaves, and no server knows"
)

// call is one write to the store. Its verb says which of the fields count.
type call struct {
	verb   verb
	server int // the server that it is about, unless it is a tick
	epoch  uint64
	isHeld bool // the agent cannot reach the cluster at present

	change binding.Change
	lease  lease // what the change says, if it is about the judged address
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
