// Package iscdhcp is the feed.Source for ISC dhcpd 4.4. It follows dhcpd's lease file, and reads the subnets in dhcpd's configuration.
//
// The lease file of dhcpd -6 is a journal of blocks, one for each identity association, with the addresses or prefixes that it has:
//
//	ia-na "7\"\\\012\000\001…" {
//	  cltt 1 2026/11/23 09:21:20;
//	  iaaddr 2001:db8:1000::1084 {
//	    binding state active;
//	    preferred-life 3600;
//	    max-life 7200;
//	    ends 1 2026/11/23 11:21:20;
//	    set leasehold-link-address = " \001\015\270\020\000\000\000\000\000\000\000\000\000\000\001";
//	  }
//	}
//
// The string at the beginning has four octets of IAID, in the byte order of the machine that wrote the file (authoring-byte-order), and then
// the DUID. It is written with octal escapes or, with lease-id-format hex, as octets joined by colons. Times are in UTC, or "epoch" and
// seconds, or "never". The files of older releases, from 4.1 on, differ little, and can be read too. A later block about an address replaces an
// earlier one. But a block with the state expired, released or abandoned ends only the lease of the client in that block.
//
// At startup and every hour, dhcpd replaces the lease file with a new file that omits most of the ended leases. If another program replaces the
// file, dhcpd continues to write to the old file until its next hourly rewrite. So the agent keeps the old file open, reads it again when it
// grows, and warns the operator.
//
// A file is not a complete lease file of this dhcpd if it is empty, is truncated inside a block, contains NUL octets, has the other address
// family, or comes from another program. Such a file removes no lease, and the agent waits for a complete one.
//
// dhcpd records the end of a lease before it omits the lease from a new file. So if a lease is missing without a recorded end, dhcpd may have
// lost it, for example because dhcpd was started with yesterday's file. dhcpd also loses valid leases while it runs: if two devices on
// different links have the same DUID and IAID, dhcpd's next file has only the lease of the newer device. So feed.Statement.Memory changes with
// each new file, and each time that the file is overwritten. There is one exception: the overwritten file still has both the last record that
// the agent read and the record with the newest transaction. Then the operator has only removed leases, and the memory stays the same. The
// first resync with a new memory also reports the ends that the file records. The memory also changes when the failover partner overwrites a
// running lease with a free or backdated one, because dhcpd then drops a lease in use.
//
// A lease is valid until the time in "ends". Its last transaction was max-life before that, or at cltt if the client got another lifetime (see
// lease.deriveTransaction). A released or abandoned (declined) IPv6 lease ended at cltt. An expired lease is not reported, because the
// cluster expires leases by its own clock: if this machine's clock was set forward, leases only seem to have expired. dhcpd does not store the
// link of a lease: the link is derived from the relay's address, or from the leased address.
//
// By itself dhcpd stores no relay data, but it stores the variables that are set with `on commit { set NAME = … }`. deploy/examples/iscdhcp has
// the configuration for that, and Variable describes what the names mean. dhcpd can give the link-address and peer-address of the outermost
// relay, and the options of up to four relays, but not the addresses of the inner relays. The agent sends the unspecified address (::) in their
// place.
//
// The file of dhcpd -4 has a block "lease ADDRESS { … }" for each address, with option 82. Only a block in the state active is a valid lease.
// The method reader4.finish computes the lease's times, and the method grants.classify decides which other blocks end a lease, also in a
// failover pair. The first lease sets the source's address family. If there is no lease, the configuration sets it.
//
// When an IPv4 lease ends, dhcpd leaves cltt alone. It puts the time of a release into "ends", and the agent reports that time if it has read the
// lease's active block: without that block, a release looks like an expiry. dhcpd does not record the time of a decline, or of an operator's
// change. Such ends are dated at the lease's last transaction (see lease.endTime4).
//
// A block that cannot be read is reported as a *RecordError and counted. Its lease is in feed.Proof.LeftOut until it ends, or until a
// later block about its address can be read. A sub-option of option 82 that cannot be read is left out alone.
//
// The pools of an IPv4 link lack the fixed addresses of hosts: those of the configuration, whose names are resolved, and those that OMAPI has
// added, which are blocks "host NAME { … }" of the lease file. The configuration is read again when one of its files changes. If it names
// another lease file, the source sends no lease, and Source.Look proves nothing.
package iscdhcp
