// Package feed sends the leases of a DHCP server to a Leasehold cluster. An Agent runs beside the server. The agent takes the changes that a
// Source reports, puts them into numbered batches, sends the batches as proto/ingest/v1 describes, and keeps each batch until the cluster has
// acknowledged it.
//
//	Source.Run → Sink (encodes, makes batches) → window (batches not acknowledged yet) → session (one stream to one node)
//
// In a resync (the code calls it a Statement), a source sends all leases of its server between a begin and an end. The cluster then ends the leases
// that are missing in the resync. But the cluster keeps a missing lease if the server may have lost it: see Statement.
//
// These rules always hold:
//
//   - Every change that a source sends is either acknowledged by the cluster, or logged and counted as refused. An acknowledged change is on
//     the disks of a majority of the nodes, and was applied exactly once.
//   - The buffer for changes has a limited size. When the cluster is slow, the source has to wait.
//   - A batch is sent when it is full, or when the source calls Flush because it has no more changes at the moment. There is one exception:
//     renewals that nobody waits for are delayed for up to a second, and sent together. Changes keep their order. If a lease changes again
//     during the delay, its new version may replace the delayed one.
//
// Times are sent as ages, relative to the moment when the batch was created. Each transmission of a batch also carries the age of the batch
// itself. So a wrong clock on the DHCP server's machine, or a long wait for a new leader, does not change the times of a lease.
//
// When a session (the stream to one node) ends, the agent connects to the next node, and continues with the first batch that the cluster lacks.
// While no node answers, the source continues until Config.MaxPending is reached, and then waits without a time limit. If the cluster has
// forgotten the batch numbers, the source starts again with a resync. When the agent's context ends, the agent still tries to send the pending
// changes, for at most Config.Linger. An agent reports its state to the cluster (ingestv1.Report), to its process (Agent.Status, Agent.Reasons)
// and to Prometheus (Metrics).
//
// A source is either IPv6 or IPv4: its first resync or change sets the family.
//
// The cluster answers that an IPv4 address is free only after the agent has checked its server for new leases. The cluster also waits for such a check
// before it ends an expired lease. The check is called a look: see Looker.
//
// Sources can use Persistent, which restarts a source that fails, and Troubles, which collects errors for Condition. The subpackages are
// sources for particular DHCP servers. Package synthetic generates leases.
package feed
