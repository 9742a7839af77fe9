// Package copies keeps what each server has reported of one address, and derives which lease the address has. It is pure: it reads no clock,
// and knows no table. DESIGN.md has the rules, with examples.
//
//	fact.go     a Fact, and what is known of its Server
//	report.go   a report changes the facts of its own server, and no others
//	use.go      the rows that say whether a client may still use a lease
//	answer.go   Derive chooses the client and its port, and finds conflicts
//	keep.go     for how long facts are kept
//	codec.go    their octets
package copies
