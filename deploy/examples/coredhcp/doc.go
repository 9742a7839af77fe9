// Package leasehold is a coredhcp plugin that sends every DHCPv6 lease that coredhcp grants to a Leasehold cluster, together with
// the chain of relays that forwarded the client's message. It is an example: copy it, and change it.
//
// It must be the last plugin of the chain, so that it sees the reply as the client will get it. See README.md.
package leasehold
