// Package iscdhcp follows the leases of ISC dhcpd 4.4: its lease file, and the subnets in its configuration.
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
// The string at the beginning has four octets of IAID, in the byte order of the machine that wrote the file (authoring-byte-order), and
// then the DUID. It is written with octal escapes or, with lease-id-format hex, as octets joined by colons. Times are in UTC, or "epoch"
// and seconds, or "never". The files of older releases, from 4.1 on, differ little, and can be read too. A later block about an address
// replaces an earlier one, but a block that ends a lease (expired, released, abandoned) does so only for the client that it names.
//
// When it starts, and every hour, dhcpd writes a new file without most of the ended leases, and gives it the name of the old one. If
// another program replaces the file, dhcpd writes to the old one until the hour is over. So the agent keeps the old file open, reads it again
// when it grows, and reports this to the operator.
//
// Some files cannot have been written completely by dhcpd: an empty one, one that is cut inside a block or has NUL octets, one of the other
// address family or of another program. Such a file removes no lease, and the agent waits for a complete one.
//
// dhcpd records the end of a lease before it leaves the lease out. So if a lease is missing without a recorded end, dhcpd may have lost it,
// for example because it was started with yesterday's file. dhcpd also loses valid leases while it runs: if two devices on
// different links have the same DUID and IAID, its next file has only the lease of the newer one. So feed.Statement.Memory changes with
// each new file, and each time that the file is overwritten. There is one exception: if the overwritten file still has the last record
// that was read, and the record with the newest transaction, the operator has only removed leases, and the memory stays the same. The
// first resync with a new memory also reports the ends that the file records.
//
// A lease is valid until the time in "ends". Its last transaction was max-life before that, or at cltt if the client got another
// lifetime (see lease.date). A released or abandoned (declined) lease ended at cltt. An expired one is not reported, because the
// cluster expires leases by its own clock: if this machine's clock was set forward, leases only seem to have expired. dhcpd names no
// link: the link of a lease follows from its relay's address, or from the leased address.
//
// By itself dhcpd stores no relay data, but it stores what `on commit { set NAME = … }` sets. deploy/examples/iscdhcp has the configuration
// for that, and Variable describes what the names mean. dhcpd can give the link-address and peer-address of the outermost relay, and the options
// of up to four relays, but not the addresses of the inner relays. These addresses are sent as ::.
//
// The file of dhcpd -4 has a block "lease ADDRESS { … }" for each address, with option 82. Only a block in the state active is a valid
// lease. reader4.finish computes its times, and grants.judge decides which other blocks end a lease, also in a failover pair. The first lease,
// or else the configuration, sets the source's address family.
//
// A block that cannot be read is reported as a *RecordError and counted. It affects nothing else.
package iscdhcp
