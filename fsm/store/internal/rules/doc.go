// Package rules says what a report, a tick or an operator does to a lease. It reads no clock, and knows no page.
//
//	a source reports       report.go, then renew.go or conflict.go; relaydata.go and option82.go fill in what a report lacks
//	time passes            tick.go, then overdue.go, patrol.go and sweep.go
//	resyncs, operators     resync.go and replace.go
//	several servers        claim.go; dispute.go records for operators where they disagree
//	servers of one source  version.go, with version_holders.go, version_times.go and version_ends.go
//	links                  link_assign.go and link_change.go
//	a lease ends           end.go, and nowhere else
//	readers of events      events.go
//
// An argument "by" is the session whose report is being applied. It is nil during a tick. Package source explains the words resync, generation,
// missing and look.
//
// The same log must give the same state on every node, also during an upgrade. So a changed rule gets a switch in fsm/internal/level, and
// stands beside the old one until the next release: if r.Level.TheSwitch. DESIGN.md has the reasons for the rules.
package rules
