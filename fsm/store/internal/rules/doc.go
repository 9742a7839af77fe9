// Package rules says what a report, a tick or an operator does to a lease. It reads no clock, and knows no page.
//
//	a source reports       report.go, then derived.go; relaydata.go fills in what a report lacks
//	which lease is true    package copies. facts_load.go, facts_store.go and facts_lease.go connect it to the table; facts_renew.go is the shortcut
//	time passes            tick.go, then end.go, overdue.go and patrol.go
//	resyncs, operators     resync.go, sweep.go and replace.go
//	links                  link_assign.go and link_change.go
//	readers                events.go, and facts_view.go for doubts and conflicts
//
// An argument "by" is the session whose report is being applied. It is nil during a tick. Package source explains the words resync, generation,
// missing and look.
//
// The same log must give the same state on every node, also during an upgrade. So a changed rule gets a switch in fsm/internal/level, and
// stands beside the old one until the next release: if r.Level.TheSwitch. DESIGN.md has the reasons for the rules.
package rules
