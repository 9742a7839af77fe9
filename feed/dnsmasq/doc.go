// Package dnsmasq feeds the DHCPv6 leases, or the DHCPv4 leases, of dnsmasq 2.90: from its lease file, and from the events that it reports to its dhcp-script.
//
// The lease file decides which leases exist. At each change dnsmasq truncates the file and writes it again. So the agent always reads the
// whole file, and uses it only if it ends with a line end, has the server's DUID, and has not changed for a moment. A file without the
// DUID, such as an empty one, is incomplete: perhaps the disk is full. The agent finds changes by comparing the file with the one that it
// used before.
//
//	1795000000 02:00:5e:00:53:01 192.0.2.9 host *        expiry, hardware address, address, name or *, client-id or *
//	duid 00:01:00:01:32:96:c2:4e:56:f1:b7:87:de:be       the server's
//	1795433012 1 2001:db8:1000::145a * 00:01:00:01:…     expiry (0: never), IAID (T before it: IA_TA), address, name or *, DUID
//
// Events come sooner than the file, and add the link-address of the client's relay. dnsmasq reports that only with `add`, so the agent
// remembers it for as long as the client keeps the address. Events come from SendEvent, which dnsmasq's dhcp-script runs
// (deploy/examples/dnsmasq), over a unix socket. An event is answered when the agent has remembered it, so the script can try again while
// the agent is not running. With Config.State the agent still knows it after a restart.
//
// A lease that the file lacks has ended, unless dnsmasq may have lost it: dnsmasq has a new DUID, the file is an older one, or the missing
// leases were all at the beginning or at the end of the file, as in a copy that was cut short. Then the agent states all leases with a new
// feed.Statement.Memory, and the cluster keeps the missing ones until they expire, or until dnsmasq's script reports their end. When the
// agent has heard from the script, only the script ends leases. Without it, a backup that lacks only the newest client has the same text as
// the file after that client's release. So the agent looks at who wrote it: dnsmasq never replaces its file, and keeps it open while it
// runs. A program that copies closes it; only Linux reports this. It counts once the agent has seen dnsmasq itself write or stop, because
// some agents get nothing but copies. With Config.State the agent remembers that after its own restart, and dnsmasq's DUID and leases. But it
// does not know who wrote the file meanwhile, nor the order in it. So if leases of several clients are missing then, or those of the newest,
// they are kept too.
//
// If a lease ends earlier in the file than before, even for another client, the file may be an older one as well. Then the cluster keeps the
// lease that ends later. But if the file has, unchanged, another client's newer lease, it is no older file: leases have become
// shorter.
//
// The agent does not report that a lease has run out, even if dnsmasq has removed it: the cluster knows that by itself. If somebody has set
// the clock forward, leases only seem to have run out.
//
// dnsmasq reports neither when it last heard from a client, nor for how long it gave a lease. The agent calculates both:
//
//   - A lease was given when dnsmasq first wrote its expiry into the file (the file's modification time), or a moment before.
//   - An event says how long the lease still lasts (DNSMASQ_TIME_REMAINING). It was given for that time, or for a moment more.
//   - A renewed lease is usually as long as it was before. So if the length before is up to two seconds more than the calculated one, it is
//     used instead. If the lease was renewed while the agent was not running, the length before is used in any case.
//   - The longest of these lengths counts, and the last transaction was that long before the expiry.
//   - If a lease was already there when the agent first read the file, and State does not have it, the time of its last transaction is set
//     to the file's modification time, the latest that is possible.
//
// The time of expiry is always exact. The preferred lifetime is set to the valid one, as dnsmasq grants them; for an address range that is
// configured as deprecated this is too long. dnsmasq delegates no prefixes.
//
// With Config.IPv4 the same holds for the leases of DHCPv4. Events then add the circuit-id, remote-id and subscriber-id of option 82, also at a
// renewal that has passed a relay. The file needs no DUID, and may be empty: dnsmasq writes none unless it serves DHCPv6.
//
// A line that cannot be read is reported as a *LineError and counted. It affects nothing else: the lease that it may describe stays as it
// was known.
package dnsmasq
