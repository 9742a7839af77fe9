// Package storetest has what the tests of the store and of its parts share: stores that a test feeds step by step (Driver, Site, Server),
// made-up leases, and access to the parts of a store.
package storetest
