// Package ready implements `leasehold ready`: it asks a node whether it is ready, once or continuously, and announces the answer to
// keepalived or a routing daemon.
package ready
