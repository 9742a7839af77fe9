// Package nodeclient calls those services of the nodes that several programs use: Monitor, Relays, Search and Events. Each function
// knows when to ask another node, and what to say about a node that is too old.
package nodeclient
