// Package raftlog stores a node's Raft log, term and vote on disk, in one bbolt file (raft.db), and verifies all that it reads.
//
// raft-boltdb/v2 can read the file and could have written it. Bucket "logs" has one key for each log entry: the index, 8 octets, big
// endian; the value is raft.Log as msgpack. Bucket "conf" has Raft's term and vote. This package adds four things, which raft-boltdb
// ignores:
//
//   - After each value comes a seal of 8 octets: a mark, and the CRC-32C of key and value. raft-boltdb reads log entries and numbers
//     from the front of a value and does not see the seal. It does see it after other values: see Log.Set.
//   - Each transaction writes its own number and the first and last index of the log to "conf", under "Extent". This shows when the end
//     of the log was lost. If another program has written to the file since, which can be seen from what it left, this record is ignored.
//   - "Snapshot" in "conf" is the index and term of the newest snapshot that the node had.
//   - The sequence number of "conf" is the format: see formatMark. A newer one is refused with ErrNewer.
//
// Unknown values in "conf" with a correct checksum stay as they are: a newer version wrote them. What raft-boltdb wrote has no seal, and
// is read without one.
//
// Open reads the structure of the whole file before bbolt maps it into memory. bbolt itself trusts its pages: a file that is too short
// kills the process (SIGBUS), and if the newer of its two meta pages is damaged it silently uses the older one. Values are verified when
// they are read. Every error about damage wraps ErrDamaged and names the file.
package raftlog
