package ingestv1

// The problem codes that agents report. The leader adds further codes for problems that it detects itself.
const (
	ProblemUnreadable  = "unreadable"    // the agent cannot read its DHCP server
	ProblemNoRelayData = "no-relay-data" // the DHCP server does not store relay data
	ProblemUnstored    = "unstored"      // a setting lets the DHCP server grant what it does not store in time
	ProblemNotice      = "notice"        // any other notice for operators
)
