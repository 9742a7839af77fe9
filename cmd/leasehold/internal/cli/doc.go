// Package cli holds the code shared by the commands that call a cluster or query a server. It selects addresses and certificates,
// parses flags and arguments, prints errors and progress, and decides how a command exits.
package cli
