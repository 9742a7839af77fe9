// Package source keeps what is known about each DHCP server: its resyncs, its agent's looks, and whether it may have lost data. It also keeps the IPv4
// leases that a server has but the lease table does not have. From this data it decides whether the answer "no lease" is proven. The package changes no
// lease, and does not use the store's trees. It uses these terms:
//
//	source       a DHCP server, or several that share their leases
//	binding      the same as a lease
//	feeder       a program that sends leases. An agent is a feeder that keeps running; a command runs once
//	session      one run of a feeder, named by its epoch. The Reporter is the session whose changes are being applied
//	resync       a list of all leases of one server
//	generation   a number in each lease, which leads to the resync, and so to the server, that sent it last
//	Memory       a number in a resync that changes when the server may have lost leases
//	missing      a lease that a resync lacks, although nothing proves that it has ended
//	look         an agent's proof that the cluster has all that its server had at some time. The source is complete up to the oldest look
//	contest      at format level 14: an IPv4 lease that a server has, and the table has not. It is stale if the lease has ended at another server
//
// DESIGN.md has the reasons.
package source
