// Package dnsmasq feeds the DHCPv6 leases, or the DHCPv4 leases, of dnsmasq 2.90: from its lease file, and from the events that it reports to its dhcp-script.
//
// The lease file decides which leases exist. At each change dnsmasq truncates the file and writes it again. So the agent always reads the
// whole file, and uses it only if it ends with a newline, has the server's DUID, and has not changed for a moment. A file without the
// DUID, such as an empty one, is incomplete: perhaps the disk is full. The agent finds changes by comparing the file with the
// previous version.
//
//	1795000000 02:00:5e:00:53:01 192.0.2.9 host *        expiry, hardware address, address, name or *, client-id or *
//	duid 00:01:00:01:32:96:c2:4e:56:f1:b7:87:de:be       the server's DUID
//	1795433012 1 2001:db8:1000::145a * 00:01:00:01:…     expiry (0: never), IAID (T before it: IA_TA), address, name or *, DUID
//
// Events arrive before the file changes, and add the link-address of the client's relay. dnsmasq reports that address only with `add`, so the
// agent remembers it for as long as the client keeps its lease. dnsmasq's dhcp-script calls SendEvent (deploy/examples/dnsmasq), which sends
// the event over a unix socket. The agent answers when it has stored the event, so the script can retry while the agent is not running. With
// Config.State the agent keeps the events across a restart.
//
// # Missing leases
//
// A lease that the file lacks has ended, unless dnsmasq may have lost it. The signs of a loss are: dnsmasq has a new DUID, the file is an older
// version, or all missing leases were at the beginning or at the end of the file, as in a truncated copy. Then the agent makes a resync with a
// new feed.Statement.Memory. The cluster keeps the missing leases until they expire, or until dnsmasq's script reports their end.
//
// Once the agent has received an event from the script, only the script ends leases. Without the script, a backup that lacks only the newest
// client has the same text as the file after that client's release. So the agent checks which program wrote the file. dnsmasq never replaces
// its file, and keeps it open while it runs. A program that copies a file closes it afterwards; only Linux reports this. The agent uses this
// check only after it has seen dnsmasq itself write or stop, because some agents get nothing but copies.
//
// With Config.State the agent remembers, across its own restart, that it has seen dnsmasq write, and also dnsmasq's DUID and leases. But it
// does not know which program wrote the file meanwhile, nor the earlier order of the lines. So if the file then lacks the leases of several
// clients, or of the newest client, these leases are kept too.
//
// If an address expires earlier in the file than before, even for another client, the file may also be an older version. Then the cluster keeps
// the lease that expires later. But if the file has a newer lease of another client, unchanged, it is not an older version: the lease time has
// become shorter.
//
// The agent does not report that a lease has expired, even if dnsmasq has removed it: the cluster expires leases by its own clock. If this
// machine's clock was set forward, leases only seem to have expired.
//
// # Times
//
// dnsmasq reports neither a client's last transaction nor the lifetime that it granted. The agent calculates both:
//
//   - A lease was given when dnsmasq first wrote its expiry into the file (the file's modification time), or a moment before.
//   - An event has the remaining time of the lease (DNSMASQ_TIME_REMAINING). The lifetime is that time, or a moment more.
//   - A renewed lease usually keeps its lifetime. So the previous lifetime is used if it is up to two seconds longer than the calculated one.
//     It is always used if the lease was renewed while the agent was not running.
//   - The longest of these lifetimes counts, and the last transaction was that long before the expiry.
//   - If a lease was already there when the agent first read the file, and State does not have it, the time of its last transaction is set
//     to the file's modification time, the latest that is possible.
//
// The time of expiry is always exact. The preferred lifetime is set to the valid lifetime, as dnsmasq grants them; this is too long for an
// address range that is configured as deprecated. dnsmasq delegates no prefixes.
//
// # IPv4 and bad lines
//
// With Config.IPv4 the same rules apply to DHCPv4 leases. Events then add the circuit-id, remote-id and subscriber-id of option 82, also for a
// renewal that has passed a relay. The file needs no DUID, and may be empty: dnsmasq writes no DUID unless it serves DHCPv6.
//
// A line that cannot be read is reported as a *LineError and counted. It affects nothing else: the lease that it may describe keeps its
// last known state.
package dnsmasq
