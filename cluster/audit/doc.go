// Package audit writes the audit log of a cluster: one JSON line for each action, and for each refused attempt. Package access
// creates most records. If a node forwards a call to the leader, both write a line: the first node logs the caller's address, and
// the leader logs which node forwarded the call.
//
//   - Changes to the cluster are logged; most reads are not. Three kinds of reads are logged: of bindings, of snapshots, and of
//     conflicts between sources. These reads show which customer had which address, and data protection rules require a record of
//     who has seen such data.
//   - A line holds names and addresses, never a whole request, so it cannot contain secrets or customers' data.
//   - If a line cannot be written, the action continues, and the line goes to the node's ordinary log.
//   - If a program repeats an action, the first occurrence is logged immediately. After that, at most one line a minute is
//     written, with the number of repetitions.
package audit
