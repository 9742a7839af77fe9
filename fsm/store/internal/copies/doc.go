// Package copies keeps what each DHCP server has reported about one address, and derives from these reports which lease the address has. The package reads
// no clock, and does not access the store's tables. DESIGN.md has the rules, with examples.
//
//	fact.go     the types Fact and Server
//	report.go   how a report changes the facts of the server that has sent it
//	use.go      the rules that say whether a client may still use a lease
//	answer.go   Derive chooses the client and its port, and finds conflicts
//	keep.go     for how long facts are kept
//	codec.go    the binary encoding of facts
package copies
