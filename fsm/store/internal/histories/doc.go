// Package histories tests the store's answers against what the clients really did. It has only tests, and they use only the exported API of package store.
//
// A model generates a random history of one address from a seed. Three clients get, renew and release the address, at one DHCP server or two. Meanwhile
// servers stop, lose contact, are restored or get wrong clocks, and their agents stop or cannot reach the cluster. A judge applies the agents' reports to
// one store of each format level, and compares the answers of each store with what the clients have done.
//
// No store can be right in every history, because two different histories may produce the same reports. So the rules of a level are judged by counting the
// histories in which they give a wrong answer:
//
//	go test -v -run TestCounts -args -first 100000 -n 700          the table of faults
//	go test -v -run TestCounts -args -group basic -mix 34          a part of it
//	go test -v -run TestCounts -args -list ended                   the histories in which only the newer level has a fault
//	go test -v -run TestCounts -args -show -group basic -mix 3 -first 100042
//
// The last command prints one history: its steps, the reports, and the answers and faults of both levels. The other tests take -show, too.
package histories
