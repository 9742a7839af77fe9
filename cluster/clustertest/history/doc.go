// Package history records the reads and writes of a cluster's clients, and uses the library porcupine to check that these
// operations are linearizable.
//
// Histories are checked group by group. A group is a few keys (bindings). Clients write the keys in batches, and read them one by
// one or all together. A chain is the sequence of numbered batches that one source sends in its sessions. The state of a group is
// the version of each key, and the number of the last batch of each chain. A history is correct if each operation can be assigned a
// moment between its call and its return, such that:
//
//   - a batch takes effect completely, once, and after the previous batch of its chain;
//   - a read shows the state of one moment: never half a batch, and never a later batch of a chain without the earlier ones;
//   - a read with a staleness bound shows a state that was current recently: it may be older than the call by at most the bound;
//   - a batch with an unknown outcome takes effect at some moment after its call, or never.
package history
