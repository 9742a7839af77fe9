// Package clitest helps tests run the leasehold program as a user would. It builds the program once, runs it, and waits for its
// results.
package clitest
