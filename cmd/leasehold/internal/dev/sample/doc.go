// Package sample is the network of `leasehold dev --sample`. Only its clients and relays are made up: real agents feed the leases, and the relays
// really ask and subscribe, so all that the cluster says about them has happened.
package sample
