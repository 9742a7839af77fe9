// Package events is the gRPC service Events, which streams the changes of leases. Package leaseevent has the events.
package events
