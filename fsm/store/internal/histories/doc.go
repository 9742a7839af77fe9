// Package histories tests the store's answers against what is true. It has only tests, and they use only the exported API of package store.
//
// A model draws the history of one address from a seed. Three clients get, renew and release the address, at one DHCP server or two. Meanwhile
// servers stop, lose contact, are restored or get wrong clocks, and their agents stop or cannot deliver. A judge gives what the agents report
// to a store of each format level, and compares its answers with what the clients have done.
//
// No store is right in every history, because two histories may have the same reports and different truths. So rules are judged by counts:
//
//	go test -v -run TestCounts -args -first 100000 -n 700          the table of faults
//	go test -v -run TestCounts -args -group basic -mix 34          a part of it
//	go test -v -run TestCounts -args -list ended                   the histories in which only the newer level has a fault
//	go test -v -run TestCounts -args -show -group basic -mix 3 -first 100042
//
// The last command prints one history: its steps, the reports, and the answers and faults of both levels. The other tests take -show, too.
package histories
