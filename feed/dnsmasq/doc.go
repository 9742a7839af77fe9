// Package dnsmasq is the feed.Source for the DHCPv6 or DHCPv4 leases of dnsmasq 2.90. It reads dnsmasq's lease file, and receives the events
// that dnsmasq reports to its dhcp-script.
//
// The lease file decides which leases exist. At each change dnsmasq truncates the file and writes it again. So the agent always reads the whole
// file. The file is used only if it ends with a newline, has the server's DUID, and has not changed for a moment. A file without the DUID, such
// as an empty one, is incomplete: perhaps the disk is full. The agent finds changes by comparing the file with the previous version.
//
//	1795000000 02:00:5e:00:53:01 192.0.2.9 host *        expiry, hardware address, address, name or *, client-id or *
//	duid 00:01:00:01:32:96:c2:4e:56:f1:b7:87:de:be       the server's DUID
//	1795433012 1 2001:db8:1000::145a * 00:01:00:01:…     expiry (0: never), IAID (T before it: IA_TA), address, name or *, DUID
//
// Events arrive before or after the file is read, and add the link-address of the client's relay. dnsmasq reports that address only with `add`, so the
// agent remembers it for as long as the client keeps its lease. dnsmasq's dhcp-script calls SendEvent (deploy/examples/dnsmasq), which sends
// the event over a unix socket. The agent answers when it has stored the event, so the script can retry while the agent is not running. With
// Config.State the agent keeps the events across a restart.
//
// # Missing leases
//
// If a lease is missing from the file, the lease has ended, unless there is a sign that dnsmasq has lost data. The signs of a loss are: dnsmasq
// has a new DUID, the file is an older version, or all missing leases were at the beginning or at the end of the file, as in a truncated copy.
// Then the agent makes a resync with a new feed.Statement.Memory. The cluster keeps the missing leases until they expire, or until dnsmasq's
// script reports their end.
//
// Once the agent has received an event from the script, only the script ends leases. Without the script, two cases give the same file: the
// newest client has released its lease, or a backup from just before that client's lease was restored. So the agent checks which program wrote
// the file. dnsmasq never replaces its file, and keeps it open while it runs. A program that copies a file closes it afterwards; only Linux
// reports this. Some agents only ever read copies of the file. So the agent uses this check only after it has seen dnsmasq itself write the
// file or stop.
//
// With Config.State, three things survive a restart of the agent: dnsmasq's DUID, the leases, and whether the agent has seen dnsmasq write the
// file. But the agent does not know which program wrote the file during the restart, nor the earlier order of the lines. So if the file then
// lacks the leases of several clients, or of the newest client, these leases are kept too.
//
// Another sign of an older version is that the expiry of an address has moved to an earlier time, even if the address now has another client.
// Then the cluster keeps the lease that expires later. There is one exception: the file still has a newer lease of another client, unchanged.
// Then the file is up to date, and dnsmasq grants shorter leases than before.
//
// The agent does not report that a lease has expired, even if dnsmasq has removed the lease: the cluster expires leases by its own clock. If
// this machine's clock was set forward, leases only seem to have expired.
//
// # Times
//
// dnsmasq reports neither a client's last transaction nor the lifetime that it granted. The agent calculates both:
//
//   - A lease was given when dnsmasq first wrote its expiry into the file (the file's modification time), or a moment before.
//   - An event has the remaining time of the lease (DNSMASQ_TIME_REMAINING). The lifetime is that time, or a moment more.
//   - A renewed lease usually keeps its lifetime. So the previous lifetime is used if it is up to two seconds longer than the calculated one.
//     The previous lifetime is always used if the lease was renewed while the agent was not running.
//   - The agent uses the longest of these lifetimes. The time of the last transaction is the expiry minus that lifetime.
//   - A lease may be in the file when the agent first reads it, but not in Config.State. The last transaction of such a lease is set to the
//     file's modification time, which is the latest possible time.
//
// The time of expiry is always exact. The preferred lifetime is set to the valid lifetime, as dnsmasq itself does. This value is too long for
// an address range that is configured as deprecated. dnsmasq delegates no prefixes.
//
// # IPv4 and bad lines
//
// With Config.IPv4 the same rules apply to DHCPv4 leases. Events then add the circuit-id, remote-id and subscriber-id of option 82, also for a
// renewal that came through a relay. If the file has option 82 (lines "agent-info"), that counts instead. The file needs
// no DUID, and may be empty: dnsmasq writes no DUID unless it serves DHCPv6.
//
// The file usually has a new lease before its event arrives. So once the script has reported an event, a new IPv4 lease without option 82 in the
// file waits up to scriptTimeout for its event, and is sent once, with its line. A look or a resync sends it at once.
//
// A line that cannot be read is reported as a *LineError and counted. The line has no other effect: if it describes a lease, that lease keeps
// its last known state, and is in feed.Proof.LeftOut.
//
// # Looks
//
// dnsmasq writes its file before it sends a DHCPACK. So a whole file has every lease that a client had when the read began. Source.Look proves
// nothing if dnsmasq's configuration names another lease file, or if dnsmasq's script reports leases that the file does not get.
package dnsmasq
