package iscdhcp

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/cespare/xxhash/v2"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Reasons why a file is not a complete lease file of the source's dhcpd. dhcpd writes a new file under another name, and begins it with the byte
// order (before 4.3.4: with the server's DUID). When the file is complete, dhcpd renames it, and then only appends. So a file with one of these
// errors was copied or damaged, and does not prove that the leases that it lacks have ended.
var (
	ErrEmpty  = errors.New("it is empty")
	ErrHeader = errors.New("it does not begin with authoring-byte-order or server-duid, as dhcpd's lease files do")
	ErrIPv4   = errors.New("it has IPv4 leases, but the source is IPv6: it is the file of dhcpd -4 (that of dhcpd -6 is usually dhcpd6.leases)")
	ErrZeroes = errors.New("it contains NUL bytes, as after a crash of the machine")
	ErrCut    = errors.New("it ends inside a lease")

	ErrChanged = errors.New("it was overwritten while it was read")
)

var errIPv6 = errors.New("it has IPv6 leases, but the source is IPv4: it is the file of dhcpd -6 (that of dhcpd -4 is usually dhcpd.leases)")

var errCompressed = errors.New("it is compressed by gzip (unpack it, or pipe it from zcat and read /dev/stdin)")

// A file that is being copied in place usually ends inside a lease, but not always. So a complete file is read stableReads more times, with a
// pause before each read, and must be complete each time.
const (
	stableReads     = 2
	stableReadPause = 25 * time.Millisecond
)

// incompleteTimeout is how long a file may be incomplete before that is reported to the operator.
const incompleteTimeout = 3 * time.Second

// incompleteError means that a lease file is incomplete, so none of its leases are sent.
type incompleteError struct {
	file  string
	lacks error
}

func (e *incompleteError) Error() string {
	return fmt.Sprintf("lease file %s is not used, and no lease is removed: %v", e.file, e.lacks)
}
func (e *incompleteError) Unwrap() error { return e.lacks }

// reportReadResult records the result of the last read of the lease file. An incomplete file is reported only after incompleteTimeout, because
// it may be in the middle of a write.
func (f *follower) reportReadResult(err error) {
	f.source.problems.Put(unreadFile.WithError(err))
	if f.parser != nil {
		f.reportNotices()
	}
	var incomplete *incompleteError
	switch {
	case !errors.As(err, &incomplete):
		f.incompleteSince = time.Time{}
	case f.incompleteSince.IsZero():
		f.incompleteSince = time.Now()
		return
	case time.Since(f.incompleteSince) < incompleteTimeout:
		return
	}
	f.source.setProblem(leaseFile, err)
}

// reportNotices updates the notices about failover, the lease cache and unreadable sub-options.
func (f *follower) reportNotices() {
	var apart, cached error
	f.partnerState, apart = f.partner()
	f.source.relationships.note(f.parser.pairs, len(f.parser.pairs) > 0 && f.stopped(), time.Now())
	if read := f.config.read; read != nil {
		cached = read.cache.notice(f.parser.option82, read.commits.hasOurs)
	}
	f.source.setProblem(failoverPair, apart)
	f.source.setProblem(cache, cached)
	f.source.setProblem(subOption, f.parser.unread.notice())
}

// completenessCheck checks, record by record, whether a lease file is complete.
type completenessCheck struct {
	begun  bool
	titled bool            // whether the file begins with dhcpd's title comment; before 4.3.4, an IPv4 file has no other header
	family ingestv1.Family // the source's family; if that is unknown, the family of the first lease
	flaw   error
}

// note checks the next record of the lease file.
func (w *completenessCheck) note(r record) {
	first, _ := (&tokens{text: r.text}).next()
	var family ingestv1.Family
	if _, is := blockKinds[string(first.keyword())]; is {
		family = ipv6
	} else if first.is("lease") || first.is("failover") {
		family = ipv4
	}
	w.family = cmp.Or(w.family, family)
	switch {
	case w.flaw != nil:
	case bytes.IndexByte(r.text, 0) >= 0:
		w.flaw = ErrZeroes
	case family == ipv4 && w.family == ipv6:
		w.flaw = ErrIPv4
	case family == ipv6 && w.family == ipv4:
		w.flaw = errIPv6
	case family == ipv4 && w.titled:
	case !w.begun && !first.is("authoring-byte-order") && !first.is("server-duid"):
		w.flaw = ErrHeader
	}
	w.begun = true
}

// lacks returns the reason why the file is incomplete, or nil if the file is complete. The splitter s must have read the file to its end.
func (w *completenessCheck) lacks(s *splitter) error {
	torn := s.torn()
	switch {
	case w.flaw != nil:
		return w.flaw
	case torn && (bytes.IndexByte(s.pending, 0) >= 0 || bytes.IndexByte(s.rest, 0) >= 0):
		return ErrZeroes
	case !w.begun && torn:
		return ErrHeader
	case !w.begun:
		return ErrEmpty
	case torn:
		return ErrCut
	}
	return nil
}

// torn reports whether the text that s has read ends inside a record.
func (s *splitter) torn() bool {
	return len(s.pending) > 0 || s.long || len(bytes.TrimSpace(s.rest)) > 0
}

// journal identifies the part of a lease file that was read, to detect that the file was overwritten.
type journal struct {
	info   fs.FileInfo
	offset int64
	sum    uint64
}

func (j *journal) note(file io.ReaderAt, info fs.FileInfo, offset int64) {
	*j = journal{info, offset, fingerprint(file, offset)}
}

// is reports whether info describes the file that was read.
func (j *journal) is(info fs.FileInfo) bool { return j.info != nil && os.SameFile(j.info, info) }

// unchangedIn reports whether the file still begins with the part that was read.
func (j *journal) unchangedIn(file io.ReaderAt) bool { return fingerprint(file, j.offset) == j.sum }

// fingerprint hashes the beginning of the file, and the octets just before offset. If another file was copied over this file, it has other leases at these
// places, so the hash changes.
func fingerprint(file io.ReaderAt, offset int64) uint64 {
	const most = 4096
	n, h := min(offset, most), xxhash.New()
	for _, at := range [...]int64{0, offset - n} {
		_, _ = io.Copy(h, io.NewSectionReader(file, at, n)) // an error changes the hash, and the next read reports it
	}
	return h.Sum64()
}
