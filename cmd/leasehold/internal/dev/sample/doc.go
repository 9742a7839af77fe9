// Package sample simulates the network of `leasehold dev --sample`. Only the clients and relays are invented. Real agents feed
// the leases, and the relays send real queries and subscriptions, so everything that the cluster reports about them has really
// happened.
package sample
