// Package typed reads the addresses, ids and numbers that people type, or copy from a switch or a ticket. Commands and files use these readers,
// so that a value which one of them takes means the same in the others.
package typed
