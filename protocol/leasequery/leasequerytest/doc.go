// Package leasequerytest provides helpers for tests of leasequery. State is a simple in-memory state to query. Lease and DefineLink build
// test data for the real store. Other functions encode DHCPv6 messages and options.
//
// State keeps its bindings in a slice and searches it linearly. It is slow but easy to verify, and shares no code with the real store, so
// that tests can compare the answers from State with the answers from the real store. For the same reason the encoding functions in
// octets.go share no code with package dhcpv6.
package leasequerytest
