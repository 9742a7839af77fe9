// Package diagnose turns the facts about a cluster into findings, without I/O. It has the one table of rules, from which status, doctor,
// the log, the gauge, the alert rules and the list in docs/reference all come.
//
// Package monitor gathers the facts on a node; package doctor adds what only one machine can find out.
package diagnose
