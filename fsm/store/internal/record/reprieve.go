package record

// Reprieve says why an active lease is kept without proof that its client still has it.
type Reprieve uint8

// The values of Reprieve. An entry stores them as Entry.Reprieved, with an Entry.Until before, at or after its expiry.
const (
	NoReprieve Reprieve = iota
	Presumed            // one server has deleted it, and its partner may have it: the next look there decides
	Extended            // it is about to become overdue, and subscribers have got a new lifetime
	RanOut              // it is overdue
)

// Reprieve returns why the lease is kept without proof, if it is.
func (e *Entry) Reprieve() Reprieve {
	switch {
	case !e.Reprieved:
		return NoReprieve
	case e.Until < e.Expiry():
		return Presumed
	case e.Until == e.Expiry():
		return Extended
	}
	return RanOut
}

// EndReprieve takes the reprieve of a lease back.
func (e *Entry) EndReprieve() { e.Reprieved, e.Until = false, 0 }
