// Package query implements `leasehold query` and `leasehold watch`, which send leasequeries to a server as a relay would.
package query
