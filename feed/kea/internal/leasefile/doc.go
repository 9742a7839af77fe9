// Package leasefile is the input that follows Kea's lease file through every rotation and cleanup. It owns the read position, and the checks that
// Kea still writes this file. Its role is input.Journal. Package record parses the lines.
//
// # What it needs
//
// A Kea with memfile on the same machine, and permission to read its files. The links come from the command API or the configuration file.
//
// # What it sees
//
// Every change in Kea's order, also expiries and changes by operators.
//
// # What it misses
//
// The leases of unreadable lines, and all leases if Kea writes another file. It reports both as an input.Gap or as a problem.
//
// # What it proves
//
// After Input.CatchUp, every change that Kea made before the call has been sent.
package leasefile
