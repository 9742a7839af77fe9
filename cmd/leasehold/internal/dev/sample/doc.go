// Package sample simulates the network of `leasehold dev --sample`. Only the clients and relays are invented. Real agents send the leases, and
// the simulated relays send real queries and subscriptions. So the cluster's reports about agents and relays describe real events.
package sample
