// Package simtest runs the whole system on the fake clock of testing/synctest: three real nodes, two real agents and `leasehold routes`. Its own
// are the network, the models of DHCP servers and customers, the faults and the judges. README.md says how to use it, and what it cannot show.
package simtest
