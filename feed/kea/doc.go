// Package kea reads the leases and the configuration of ISC Kea's DHCPv6 server, from release 2.2 (lease files of schema 4.0, 17 columns,
// relay data under ISC.relays) to 3.3 (schema 5.0, 18 columns, ISC.relay-info).
//
// Kea's memfile database is a journal: kea-leases6.csv, and the files that Kea's lease file cleanup (LFC) has set aside. Each write of a
// lease is a line, and a later line about an address replaces an earlier one. A lease is in force if the last line of its address has state
// 0 (default) and a valid lifetime above 0, and it has not run out. These lines end it:
//
//   - valid lifetime 0: removed. With flush-reclaimed-timer-wait-time 0, Kea writes the same line for an expired lease as for a released
//     one. So it does not count if a clock was set since the last transaction.
//   - state 1: declined. The client that had the address no longer has it. Kea changes the DUID to 00 or 00:00:00.
//   - state 2: expired and reclaimed. This is not reported, because the cluster knows by itself when a lease runs out. If somebody has set
//     Kea's clock forward, leases only seem to have run out.
//   - state 3: released.
//   - state 4: registered (RFC 9686). A client gave itself the address; that is no lease, but any lease of the address before is over.
//
// The last transaction was at expire - valid_lifetime. A host name becomes OPTION_CLIENT_FQDN (RFC 4704) with the flags of Kea's answer,
// which the lease has: S is fqdn_fwd, and N is set if neither fqdn_fwd nor fqdn_rev is. Whether Kea overrode the client (O) is not
// recorded. A name without a final dot is partial, and gets no final empty label. The hwaddr column is never used for
// OPTION_CLIENT_LINKLAYER_ADDR: with Kea's default sources it may hold octets of a remote-id.
//
// A Server follows a running Kea. It combines three ways to learn of leases, because each lacks something:
//
//   - Pushes of Kea's HA hook come within a millisecond. They report neither expiries nor what operators do, and are lost while nobody
//     listens.
//   - The lease file has every change in Kea's order. It exists only with memfile, and can be read only on the same machine.
//   - Pages of Kea's command API list the present leases, from any machine and database, but not what happened before.
//
// In the code, pushHandler is the HTTP server for pushes, with a queue and a breaker. A readerRun runs each of the other two ways. One pump
// states what all three report, and an arbiter decides which report about an address is the newest. A Memfile only reads the files once.
//
// If a full list lacks a lease that the list before had, the lease has ended, provided that Kea has lost no data in between
// (feed.Statement.Memory). For lists from Kea's command API this is certain as long as Kea was not restarted, has not read its
// configuration again, and its statistics show that it has removed the missing leases itself: a reload that fails half-way changes nothing
// else (proof in package pages).
// For a lease file alone it is certain while the agent follows the file, until Kea rotates it, or somebody replaces it
// by a file without the last line that was read. (A file that was only edited has that line; a copy that was cut short lacks it.) In all
// other cases a lease ends only if the file says so.
//
// If Kea's leases are in an SQL database, a failover to a replica may lose the newest leases while Kea runs on. Kea keeps its statistics in
// its own memory, but they do not always show the loss: leases whose releases were lost come back, so the number may be right by chance. So
// a list from such a Kea must have at least as many leases as the statistics say. Even then a missing lease has ended only if the list
// still has one that is as new, because a replica that has a lease has all older ones (PageReader.provable), or if the statistic of its
// subnet shows exactly its removal. Kea is not asked about a lease
// that was pushed and is not in the list: the database would only give the same answer.
//
// A line that cannot be read is reported as a *LineError and counted. It affects nothing else. LineError, Control and ReadConfig are here
// for other programs; their code is in the internal packages.
package kea
