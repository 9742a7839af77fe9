package leasefile

import (
	"errors"
	"hash/crc32"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed/internal/shared"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// place is where a line begins. The upper 16 bits are the number of the file, and the lower 48 bits are the offset in that file.
type place uint64

const (
	offsetBits = 48
	// MaxFiles is the most files of an index.
	MaxFiles = 1 << (64 - offsetBits)
)

func placeOf(file int, offset int64) place { return place(uint64(file)<<offsetBits | uint64(offset)) }

// FileIndex reads lease files twice. The first time it reads every line, and notes where the last line of each address is; the second time
// it reads only these lines. So it needs memory for each address, but not for each line. Both times it reads the same files, up to the same
// length, even if Kea renames them meanwhile.
type FileIndex struct {
	Lines      *scan.Lines
	Parser     record.Parser
	Files      []*FileCursor
	Ends       bool // whether the index also keeps a last line that ends a lease; true for a Follower
	last       lastLines
	leased     blocks[runningLease] // the newest running lease of each address, with the same indexes as s.last; nil disables noteOrder
	superseded map[[16]byte]bool    // the addresses for which Kea has appended a line since the files were indexed
	shared     shared.Leases[struct{}]
	// ranOut has the expiry time of each address whose last line is a lease that expired between s.since and s.now.
	ranOut   map[[16]byte]int64
	released map[[16]byte]bool // IPv4 addresses whose last line is a release
	// left has, for each address, the newest line that ends a client's lease before its expiry. The entry is removed if the same client leases the address
	// again. The map stays empty if Ends is false.
	left    map[[16]byte]departure
	since   int64 // the start of the period that ranOut covers, in seconds since 1970; if it is 0, ranOut stays empty
	now     int64
	Totals  Totals
	oldest  int64           // the oldest transaction of all lines, in seconds since 1970; 0 if there is none
	expired int64           // the latest record.Row.ExpiredAt of all lines
	First   *scan.LineError // the first line that was skipped, even if its error was reported earlier
	Unread  record.Unread   // the leases of the skipped lines, except those whose address has a later line
	report  func(*scan.LineError)
}

// NewFileIndex returns an empty index. report is called for each bad line.
func NewFileIndex(report func(*scan.LineError)) *FileIndex {
	return &FileIndex{Lines: scan.NewLines(), superseded: map[[16]byte]bool{},
		ranOut: map[[16]byte]int64{}, released: map[[16]byte]bool{}, left: map[[16]byte]departure{}, report: report}
}

// Len returns the number of addresses whose last line is in the index. Call it before EachLastLine, which empties the index.
func (s *FileIndex) Len() (n int) {
	for number := range s.last.len {
		if s.last.at(number).place != 0 {
			n++
		}
	}
	return n
}

// SetNow sets the time for CountDoubtful, in seconds since 1970. Call it before Read.
func (s *FileIndex) SetNow(now int64) { s.since, s.now = 1, now }

// CountDoubtful counts the leases that have expired by now, but had not when Kea wrote its newest lease. If this machine's clock is ahead, clients
// still use them.
func (s *FileIndex) CountDoubtful() (n int) {
	for _, at := range s.ranOut {
		if at > s.Totals.Newest {
			n++
		}
	}
	return n
}

// Read indexes the file number i, from where the last call stopped. If the file grows, a torn last line is left for the next call.
func (s *FileIndex) Read(i int, grows bool, beat func() error) error {
	grows = grows && !s.Files[i].isAtRest()
	err := s.Files[i].Each(s.Lines, &s.Parser, WholeFile, beat, func(line []byte, err error) error {
		if !grows || !errors.Is(err, scan.ErrTorn) {
			s.indexLine(i, line, err)
		}
		return nil
	})
	if err == nil && !grows && s.Lines.Torn {
		s.Files[i].Next = scan.Position{Offset: s.Lines.End, Number: s.Lines.Number} // skip the torn line, which was noted
	}
	return err
}

// CheckHeader returns an error that wraps ErrHeader if the last file has no header. Such a file is just being created, was emptied, or is not Kea's.
// So it does not show that nothing has happened since the older files.
func (s *FileIndex) CheckHeader() error {
	if last := s.Files[len(s.Files)-1]; last.Columns.Count == 0 {
		return headless(last.File.Name())
	}
	return nil
}

// headless is the error for a lease file that has no header line yet; its value is the file's name. It wraps ErrHeader, but does not say that the file is not Kea's.
type headless string

func (h headless) Error() string {
	return string(h) + ": this lease file has no first line yet: Kea is making it, or somebody has emptied it"
}

func (h headless) Unwrap() error { return scan.ErrHeader }

func (s *FileIndex) indexLine(i int, line []byte, err error) {
	if err = s.Parser.Skim(line, err); errors.Is(err, scan.ErrTorn) {
		s.Totals.Partial++
		s.noteLeftOut(i, err)
		return
	}
	s.Totals.Rows++
	if err != nil {
		s.Totals.Skipped++
		s.Unread.AddLine(&s.Parser.Columns, line)
		s.noteLeftOut(i, err)
		return
	}
	r := &s.Parser.Row
	s.Unread.Remove(r)
	s.Totals.Newest, s.expired = max(s.Totals.Newest, r.Transaction()), max(s.expired, r.ExpiredAt(s.now))
	if at := r.Transaction(); at > 0 && (s.oldest == 0 || at < s.oldest) {
		s.oldest = at
	}
	key := r.Prefix.Addr().As16()
	number := s.last.numberOf(key)
	last := s.last.at(number)
	if last.place != 0 {
		s.Totals.Superseded++
	}
	if at, ends := r.RunsOut(); s.since > 0 && r.Leased() && ends && at > s.since && at <= s.now {
		s.ranOut[key] = at
	} else {
		delete(s.ranOut, key)
	}
	s.noteNetwork(r)
	s.noteOrder(number, r)
	if s.Ends && r.IPv4() && s.reclaimsReleased(key, r) {
		s.Totals.Ended++
		return
	}
	if !r.Leased() {
		s.Totals.Ended++
	}
	if s.Ends {
		s.noteDeparture(r, placeOf(i, s.Lines.Start))
	}
	if r.Leased() || s.Ends {
		last.place = placeOf(i, s.Lines.Start)
	} else {
		last.place = 0
	}
}

// runningLease describes a lease in the file that has not expired.
type runningLease struct {
	transaction uint32 // seconds since 1970
	valid       uint32 // seconds
	client      uint32 // see clientOf
	overwritten bool   // a later line has an older lease
}

// clientOf returns a checksum of the client of a lease, which needs less memory than its identifiers.
func clientOf(r *record.Row) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(r.DUID), crc32.IEEETable, r.ClientID)
}

// rebindsAt returns when a client that could not renew its lease asks any server, by the default of RFC 2131.
func (l runningLease) rebindsAt() int64 { return int64(l.transaction) + int64(l.valid)*7/8 }

// maxPartnerSkew is how many seconds the clock of Kea's HA partner may be ahead. Beyond that the two exchange no leases.
const maxPartnerSkew = 60

// noteOrder notes whether a line replaces a running lease by an older one. This happens after Kea's connection to its HA partner was cut: Kea stores the
// partner's late updates even over newer leases. A difference of one second is ignored, because Kea's threads may write such lines out of order.
//
// A renewal after Kea's clock was set back looks the same. So an older lease of the same client does not count if the newer one is dated in the
// future, or if the older one still runs, and lasts until the client must have asked again.
func (s *FileIndex) noteOrder(number int, r *record.Row) {
	if s.leased == nil {
		return
	}
	newest, client := s.leased.at(number), clientOf(r)
	sameClient := r.Leased() && client == newest.client
	clockWasAhead := sameClient && int64(newest.transaction) > s.now+maxPartnerSkew
	switch {
	case r.Transaction()+1 < int64(newest.transaction) && (r.Leased() || newest.overwritten) && !clockWasAhead:
		newest.overwritten = !sameClient || r.Until() <= max(s.now, newest.rebindsAt())
	case r.Leased() && r.Until() > s.now:
		*newest = runningLease{transaction: uint32(r.Transaction()), valid: r.Valid, client: client}
	default:
		*newest = runningLease{}
	}
}

// takeOverwritten returns the running leases that were replaced by an older lease later in the file. noteOrder has recorded them in s.leased, which
// takeOverwritten frees.
func (s *FileIndex) takeOverwritten() (found []input.LeaseID) {
	for number := range len(s.leased) * blockLen {
		if l := s.leased.at(number); l.overwritten {
			found = append(found, input.LeaseID{Address: s.last.at(number).address, Transaction: l.transaction})
		}
	}
	s.leased = nil
	return found
}

// departure describes a line that ends the lease of a client before its time.
type departure struct {
	line        place
	transaction uint32 // seconds since 1970
	client      uint32 // see clientOf
}

// noteDeparture remembers an end, also after another client has got the address. The cluster may still have the client that has left.
// Without its end, the next lease looks like a second grant in a split, and loses if Kea has fetched it from its partner and it is older.
func (s *FileIndex) noteDeparture(r *record.Row, line place) {
	key, client := r.Prefix.Addr().As16(), clientOf(r)
	end, isKnown := s.left[key]
	namesClient := len(r.DUID) > 0 && r.State != record.StateRegistered && r.State != record.StateDeclined
	switch {
	case r.Leased() && isKnown && client == end.client:
		delete(s.left, key)
	case !r.Leased() && !r.Expired() && namesClient && r.Transaction() >= int64(end.transaction):
		s.left[key] = departure{line, uint32(r.Transaction()), client}
	}
}

// reclaimsReleased reports whether the DHCPv4 line r only reclaims a lease that was already released. The index then keeps the line of the release,
// because r would look like an expiry, and expiries are not sent.
func (s *FileIndex) reclaimsReleased(key [16]byte, r *record.Row) bool {
	switch r.State {
	case record.StateReclaimed:
		return s.released[key]
	case record.StateReleased:
		s.released[key] = true
	default:
		delete(s.released, key)
	}
	return false
}

// noteNetwork records the lease or the end of a delegated prefix. EachLastLine then knows in advance which lease of each network is the newest.
func (s *FileIndex) noteNetwork(r *record.Row) {
	switch {
	case r.Kind != binding.PD:
	case r.Leased():
		s.shared.Meet(shared.Lease[struct{}]{Prefix: r.Prefix, Renewed: r.Transaction(), Until: r.Until()}, 0)
	default:
		s.shared.Leave(r.Prefix, 0, 0)
	}
}

// Supersede makes EachLastLine skip the address of r. Call it for each line that Kea has appended after the files were indexed.
func (s *FileIndex) Supersede(r *record.Row) {
	s.superseded[r.Prefix.Addr().As16()] = true
	s.Unread.Remove(r)
	s.noteNetwork(r)
}

func (s *FileIndex) noteLeftOut(i int, err error) {
	e := scan.NewLineError(err, s.Files[i].File.Name(), s.Lines.Number, false)
	if s.First == nil {
		s.First = e
	}
	if s.Lines.Start >= s.Files[i].known {
		s.report(e)
	}
}

// takeLines returns the sorted file positions of the lines to read again: the last line of each address, and the ends in s.left. It frees the tables
// of addresses, which use most of the index's memory. The agent needs that memory to send the leases.
func (s *FileIndex) takeLines() []place {
	var lines []place
	for _, end := range s.left {
		lines = append(lines, end.line)
	}
	lines = s.last.appendPlaces(lines)
	s.last, s.left = lastLines{}, nil
	slices.Sort(lines)
	return lines
}

// EachLastLine reads the last line of each address again, in the order of Kea's lease files, and calls f for each. The row is valid until the next
// call of f. If noteDeparture has kept the end of an earlier client's lease at an address, f gets that end before the address's last line. Read must
// not be called after EachLastLine.
func (s *FileIndex) EachLastLine(beat func() error, f func(r *record.Row, of *FileCursor) error) error {
	lines := s.takeLines()
	for i, of := range s.Files {
		again := &FileCursor{File: of.File}
		err := again.Each(s.Lines, &s.Parser, of.Next.Offset, beat, func(line []byte, err error) error {
			if err != nil && !errors.Is(err, scan.ErrTorn) {
				return nil // reported the first time
			}
			here := placeOf(i, s.Lines.Start)
			for len(lines) > 0 && lines[0] < here {
				lines = lines[1:]
			}
			if len(lines) == 0 || lines[0] != here {
				return nil
			}
			if err := s.Parser.Parse(line); err != nil {
				// It could be read before. Something has written into the file's middle, which Kea never does.
				s.Totals.Skipped++
				s.Unread.AddLine(&s.Parser.Columns, line)
				s.noteLeftOut(i, err)
				return nil
			}
			r := &s.Parser.Row
			if s.superseded[r.Prefix.Addr().As16()] {
				return nil
			}
			if now := time.Now().Unix(); r.Leased() && r.Kind == binding.PD && r.Until() > now {
				r.Older = !s.shared.Meet(shared.Lease[struct{}]{Prefix: r.Prefix, Renewed: r.Transaction(), Until: r.Until()}, now)
				other, first := s.shared.Other(r.Prefix)
				r.Shared = other.IsValid()
				if first && !s.Ends { // for a Follower the sender warns, and keeps the older lease until the newer one ends
					s.report(scan.NewLineError(&scan.FieldError{Field: "address", Err: scan.ErrorShared(other, r.Prefix)}, of.File.Name(), s.Lines.Number, true))
				}
				if r.Older && !s.Ends {
					return nil
				}
			}
			return f(r, of)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Totals has the counters of the latest run of a Memfile.
type Totals struct {
	Files         uint64 // files read
	Octets        uint64 // octets of these files
	Rows          uint64 // lines read, without headers
	Skipped       uint64 // lines left out because something is wrong with them
	Partial       uint64 // files whose last line was not complete: Kea may have been about to write it
	Superseded    uint64 // lines of a lease in force that a later line of its address superseded
	Ended         uint64 // lines that say that an address is not leased
	Expired       uint64 // leases left out because they have run out
	Leases        uint64 // leases sent
	Links         uint64 // links sent
	WithoutRelays uint64 // leases sent without their relay data, because it is invalid
	WithoutName   uint64 // leases sent without their host name, because DNS does not allow it
	Newest        int64  // the newest transaction, seconds since 1970 as in the files
	Shift         int64  // seconds that were added to all times
}
