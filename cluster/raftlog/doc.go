// Package raftlog stores a node's Raft log, term and vote on disk, in one file (raft.db). It writes and reads them with
// hashicorp/raft-boltdb, and adds the checks that find damage which raft-boltdb would return as right.
//
// Bucket "logs" has one key for each log entry: the index, 8 octets, big endian; the value is raft.Log as msgpack. Bucket "conf" has Raft's term
// and vote. This package adds:
//
//   - A trailer at the end of each entry's Extensions, which GetLog removes. It has a checksum, and the extent of the log: the number of the
//     transaction, and the first and last index. The extent shows when the end of the log was lost.
//   - A seal of 8 octets behind each value in "conf": a mark, and the CRC-32C of key and value. The releases 0.1.0, 0.2.0 and 0.3.0 sealed
//     entries in the same way; such entries are verified by their seals.
//   - "Extent" in "conf", for transactions that append nothing. It is written one transaction ahead. This record is ignored if values
//     without a checksum show that another program has written to the file since.
//   - "Snapshot" in "conf": the index and term of the newest snapshot that the node had.
//
// The sequence number of "conf" is the format: see formatMark. A newer one is refused with ErrNewer. Unknown values in "conf" with a correct
// checksum stay as they are: a newer version wrote them. What raft-boltdb wrote by itself has no checksum, and is read without one.
//
// Those three releases open a file of this version, but do not know the trailer. They return such an entry without verifying it, and send it
// to followers with the trailer still in its Extensions. That trailer is harmless: the state machine does not read Extensions.
//
// Open reads the structure of the whole file before bbolt maps it into memory. bbolt itself trusts its pages: a file that is too short
// kills the process (SIGBUS), and if the newer of its two meta pages is damaged it silently uses the older one. Values are verified when
// they are read. Every error about damage wraps ErrDamaged and names the file.
package raftlog
