package history

import (
	"fmt"
	"strings"
	"time"
)

// The size limits of a group.
const (
	MaxKeys   = 8  // the maximum number of keys in a group
	MaxChains = 16 // the maximum number of chains that write to a group in one history
)

// Versions holds the version of each key of a group. Version 0 means that the key has no binding. Within a group, a version is
// never reused.
type Versions [MaxKeys]uint32

// Keys is a set of keys: bit i is key i.
type Keys uint16

// All returns the set of the keys 0 to n-1.
func All(n int) Keys { return 1<<n - 1 }

// One returns the set that contains only key.
func One(key int) Keys { return 1 << key }

// Has reports whether the set contains key.
func (k Keys) Has(key int) bool { return k&One(key) != 0 }

// Write is one batch of changes. The field Keys selects the keys to change, and the field To holds their new versions. Version 0
// ends the binding.
type Write struct {
	Chain    int    // the chain that the batch belongs to, from 0 to MaxChains-1
	Sequence uint32 // the batch's number within its chain, starting at 1
	Keys     Keys
	To       Versions
}

// Read is the result of a query. The field Keys selects the keys that were read, and the field Saw holds the versions that the
// query returned.
type Read struct {
	Keys  Keys
	Saw   Versions
	Bound time.Duration // how much older than the start of the read the state may be; 0 if the state must be current
}

// operation is a write or a read with its times on the clock of its Recorder.
type operation struct {
	write        *Write // nil for a read
	read         Read
	client       int
	call, ret    time.Duration
	unknown      bool // for a write: it may or may not take effect
	callOfClient time.Duration
}

// String describes the operation on one line.
func (o *operation) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "client %d [%v, %v]", o.client, o.callOfClient, o.ret)
	keys, versions := o.read.Keys, o.read.Saw
	switch {
	case o.write == nil && o.read.Bound > 0:
		fmt.Fprintf(&b, " read within %v:", o.read.Bound)
	case o.write == nil:
		b.WriteString(" read:")
	default:
		keys, versions = o.write.Keys, o.write.To
		fmt.Fprintf(&b, " write %d of chain %d:", o.write.Sequence, o.write.Chain)
	}
	for i := range MaxKeys {
		if keys.Has(i) {
			fmt.Fprintf(&b, " %d=%d", i, versions[i])
		}
	}
	if o.unknown {
		b.WriteString(" (outcome unknown)")
	}
	return b.String()
}
