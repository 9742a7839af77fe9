package ingestv1

// The codes of the problems that agents report. The leader adds others, which it sees itself.
const (
	ProblemUnreadable  = "unreadable"    // something keeps the source from its server
	ProblemNoRelayData = "no-relay-data" // the server does not record relays
	ProblemNotice      = "notice"        // anything else that people should know
)
