// Package events implements the gRPC service Events, its client, and the command `leasehold events`. Package leaseevent has the events.
package events
