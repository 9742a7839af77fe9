// Package serving decides how a node answers relays: completely, partially or not at all, and whether it is ready.
//
// Decide has all the rules, and does no I/O. A Gate gathers the facts for it, and acts on the decision: it hands out views (gate.go), reports
// readiness (readiness.go), notices isolation and revocation (contact.go), and reads the node's own log if it starts alone (replay.go).
package serving
