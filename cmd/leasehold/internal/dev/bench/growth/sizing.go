package growth

import "math"

// Costs are measured costs that decide which machine a node needs.
type Costs struct {
	Memory   Line    // MB of a node, by bindings
	Disk     Line    // MB of its data folder, by bindings
	Snapshot Line    // MB of a snapshot, and so of a backup, by bindings
	Renewal  float64 // µs of processor time of one node for a renewal
	Message  float64 // octets of one client in a bulk answer
	Day      Day
}

// Day is what a node has needed on an ordinary day with a pair of servers. The zero value says that this was not measured.
type Day struct {
	Customers, PeakMB, WritesGB float64
}

// Machine is what a node needs.
type Machine struct {
	MemoryGB, DiskGB, Cores, NetworkMbit float64
	WritesGB                             float64 // a day; 0: not known
}

// Assumptions of Size.
const (
	bindingsEach  = 2       // bindings of a customer: an address and a delegated prefix
	renewalPeriod = 1800    // seconds between two renewals: half of a preferred lifetime of one hour
	renewalShare  = 0.25    // share of the processors that renewals may take
	memoryRoom    = 1.5     // factor that leaves room for the file cache, and for answers under way
	diskRoom      = 2       // factor that leaves room to write a new snapshot beside the old ones
	backupRoom    = 7 + 3   // snapshots: the backups that the timer keeps, and what must be free before the next
	smallestDay   = 500_000 // customers; the costs of a smaller day are mostly fixed, and say little about larger ones
	restoreTime   = 10      // one node must be able to send the routes of all customers in this many seconds
)

// Size returns the machine that a node needs for a number of customers. Each value is rounded up to one that is sold.
func (c Costs) Size(customers float64) Machine {
	bindings := bindingsEach * customers
	peak, writes := c.Memory.At(bindings), 0.0
	if d := c.Day; d.Customers >= smallestDay {
		peak *= max(1, d.PeakMB/c.Memory.At(bindingsEach*d.Customers))
		writes = d.WritesGB * max(1, customers/d.Customers) // fewer customers need as many transactions
	}
	return Machine{
		WritesGB:    10 * math.Ceil(writes/10),
		MemoryGB:    math.Exp2(math.Ceil(math.Log2(max(2, memoryRoom*peak/1000)))),
		DiskGB:      10 * math.Ceil(max(1, diskRoom*c.Disk.At(bindings)+backupRoom*c.Snapshot.At(bindings))/10_000),
		Cores:       max(2, 2*math.Ceil(bindings/renewalPeriod*c.Renewal/1e6/renewalShare/2)),
		NetworkMbit: math.Pow(10, math.Ceil(math.Log10(max(100, customers*c.Message*8/1e6/restoreTime)))),
	}
}
