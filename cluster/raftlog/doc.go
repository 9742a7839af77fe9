// Package raftlog stores a node's Raft log, term and vote on disk, in one file (raft.db). It uses hashicorp/raft-boltdb to write and read the
// file. It adds checks for corruption, because raft-boltdb would return corrupt data without an error.
//
// Bucket "logs" has one key for each log entry: the index, 8 octets, big endian; the value is raft.Log as msgpack. Bucket "conf" has Raft's term
// and vote. This package adds:
//
//   - A trailer at the end of each entry's Extensions. GetLog removes the trailer. The trailer holds a checksum and the "extent" of the log:
//     the transaction number, and the first and last index. With the extent, Open detects that the end of the log was lost.
//   - A "seal" of 8 octets after each value in "conf": a magic number, and the CRC-32C of key and value. The releases 0.1.0, 0.2.0 and 0.3.0
//     also added seals to log entries; such entries are verified by their seals.
//   - The key "Extent" in "conf". It holds the extent for a transaction that appends no entry; a deletion writes it one transaction in advance. The
//     key is ignored if another program has written to the file afterwards; values without a checksum reveal such a write.
//   - The key "Snapshot" in "conf": the index and term of the newest snapshot that the node had.
//
// The sequence number of the bucket "conf" holds the version of the file format: see formatMark. A file in a newer format is refused with
// ErrNewer. Unknown values in "conf" are kept if their checksum is correct, because a newer version wrote them. Data that raft-boltdb wrote
// without this package has no checksum, and is read without verification.
//
// The releases 0.1.0 to 0.3.0 can open a file that this version wrote, but they do not know the trailer. They return an entry that has a
// trailer without verifying it, and send the entry to followers with the trailer still in its Extensions. That trailer is harmless: the state
// machine does not read Extensions.
//
// Open reads the structure of the whole file before bbolt maps it into memory. bbolt itself trusts its pages: a file that is too short
// kills the process (SIGBUS), and if the newer of its two meta pages is damaged it silently uses the older one. Values are verified when
// they are read. Every error about damage wraps ErrDamaged and names the file.
package raftlog
