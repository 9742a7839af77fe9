// Package query implements `leasehold query` and `leasehold watch`, which ask a server as a relay does.
package query
