// Package events implements `leasehold events`, which prints the changes of leases.
package events
