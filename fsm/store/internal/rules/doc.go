// Package rules decides how a report, a tick or an operator's request changes a lease. It never reads the wall clock, and does not know how the table
// arranges leases in pages.
//
//	a source reports       report.go, then derived.go; relaydata.go fills in what a report lacks
//	which lease is true    package copies. facts_load.go, facts_store.go and facts_lease.go connect it to the table; facts_renew.go is the shortcut
//	time passes            tick.go, then end.go, overdue.go and patrol.go
//	resyncs, operators     resync.go, sweep.go and replace.go
//	links                  link_assign.go and link_change.go
//	readers                events.go, and facts_view.go for doubts and conflicts
//
// A parameter named "by" is the session whose report is being applied. It is nil during a tick. Package source explains the words resync, generation,
// missing and look.
//
// The same log must give the same state on every node, also during an upgrade. So to change a rule, add a switch to fsm/internal/level, and choose between
// the old and the new rule with "if r.Level.TheSwitch". Keep the old rule until the next release. DESIGN.md has the reasons for the rules.
package rules
