// Package leader does what only the leader does: it puts entries into the log, ends leases by ticks, raises the format level, and has the nodes
// compare their states.
//
// All that belongs to one term is in a term, which is made at the election and dropped at its end. A new leader goes through these steps
// (term.go):
//
//  1. It applies all entries of earlier terms.
//  2. It commits an entry of its own, and puts the newest documents in force. From now on it is ready: it accepts members.
//  3. It may still await something (await.go): the clock, and then the list of sources or the agents. Until it awaits nothing, it ends no lease
//     and confirms no read. While it awaits the clock, it takes no leases either.
package leader
