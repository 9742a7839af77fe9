package ingestv1

// The problem codes that agents report. The leader adds further codes for problems that it detects itself.
const (
	ProblemUnreadable  = "unreadable"    // the agent cannot read its DHCP server
	ProblemNoRelayData = "no-relay-data" // the DHCP server does not store relay data
	ProblemUnstored    = "unstored"      // a setting lets the DHCP server grant leases that it stores late, or never
	ProblemSkipped     = "skipped"       // a part of the DHCP server's configuration is not in use
	ProblemNotice      = "notice"        // any other notice for operators
)

// The problem codes for a DHCP server that runs, and turns clients away.
const (
	ProblemNoSocket      = "no-socket"      // it could not open a socket for clients
	ProblemDiskFull      = "disk-full"      // it has no room to store leases
	ProblemPoolExhausted = "pool-exhausted" // it finds no free address or prefix, again and again
	ProblemSubnetGone    = "subnet-gone"    // it has leases in force of a subnet that is not in its configuration
)

// The limits of the lists in a Report. The leader drops the rest.
const (
	MaxProblems      = 32
	MaxDeclined      = 256
	MaxRelationships = 64
	MaxSubnetNames   = 30_000
)
