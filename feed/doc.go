// Package feed sends the leases of a DHCP server to a Leasehold cluster. An Agent runs beside the server. It takes the changes that a
// Source reports, numbers them in batches, sends these as proto/ingest/v1 describes, and keeps each batch until the cluster has
// acknowledged it.
//
//	Source.Run → Sink (encodes, makes batches) → window (batches not acknowledged yet) → session (one stream to one node)
//
// To state a lease means to report it as it is now. A resync (Statement) states all leases of a server between a begin and
// an end. The cluster then ends the leases that are missing between them, unless the server may have lost these: see Statement.
//
// These rules always hold:
//
//   - Every change that a source states is either acknowledged by the cluster (a majority has it on disk, and it was applied exactly once),
//     or reported and counted as refused.
//   - The memory for changes is limited. When the cluster is slow, the source has to wait.
//   - No change is held back: a batch is sent when it is full, or when the source calls Flush because it has nothing more to state for now.
//
// Times are sent as ages. They count from the moment when the batch was begun, and each time that the batch is sent, it says how long ago
// that was. So a wrong clock on the DHCP server's machine, or a long wait for a new leader, does not change the times of a lease.
//
// When a session ends, the agent continues at the next node, by the numbers of the batches. While no node answers, the source continues
// until Config.MaxPending is reached, and then waits for as long as it takes. If the cluster no longer knows the numbers, the source begins
// again with a resync. When an agent's context ends, it still tries to send what was stated, for at most Config.Linger. An agent
// reports its own state to the cluster (Report), to its process (Status, Reasons) and to Prometheus (Metrics).
//
// A source is either IPv6 or IPv4: the first thing that it states tells which. Nothing of IPv4 is sent to a cluster that does not take it. An
// agent of an IPv4 source reports every second: the cluster says that an address is free only while it knows that it would hear of a grant.
//
// Sources can use Persistent, which restarts a source that fails, and Troubles, which collects problems for Condition. The packages below
// this one are sources for particular DHCP servers. Package synthetic generates leases.
package feed
