// Package leasehold is a coredhcp plugin. When coredhcp grants a DHCPv6 lease, the plugin sends the lease to a Leasehold cluster, together with
// the relays that forwarded the client's message. The plugin is an example: copy it, and change it.
//
// It must be last in coredhcp's list of plugins, so that it sees the reply as the client will get it. See README.md.
package leasehold
