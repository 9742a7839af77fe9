package dnsmasq

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/leasehold/leasehold/feed/internal/filewatch"
	"github.com/leasehold/leasehold/feed/text"
)

// maxFile bounds the lease file, and the memory for it.
const maxFile = 512 << 20

// content is what the lease file was at a time.
type content struct {
	text     []byte
	size     int64 // of the file
	modified time.Time
	info     fs.FileInfo // which file it was
}

// same tells whether nothing was written to dnsmasq's lease file between two reads.
func (c *content) same(o *content) bool {
	return c.modified.Equal(o.modified) && bytes.Equal(c.text, o.text)
}

// writeBlock divides the size of each part in which dnsmasq writes a large file: the C library's buffer has one or more such blocks.
const writeBlock = 1024

// mayBeCut reports whether the file has a size at which dnsmasq passes while it writes: it has emptied the file, or has written whole blocks.
// A slow disk or a busy machine can hold dnsmasq there, and by chance a block ends with a line.
func (c *content) mayBeCut() bool { return c.size%writeBlock == 0 }

// missingPart is what a file lacks that dnsmasq has written wholly: the end of the last line, or the line of its own DUID, which it writes
// before any lease as long as it does DHCPv6, and when it starts. nil: nothing.
func (c *content) missingPart() error {
	switch {
	case len(c.text) > 0 && c.text[len(c.text)-1] != '\n':
		return ErrTorn
	case !bytes.HasPrefix(c.text, []byte("duid ")) && !bytes.Contains(c.text, []byte("\nduid ")):
		return ErrNoDUID
	}
	return nil
}

// readFile reads dnsmasq's lease file as it is now, perhaps while it is written. It was last modified not later than content
// tells, unless it is not the same in the next read.
func readFile(path string) (*content, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open lease file: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("look at lease file: %w", err)
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("read lease file %s: %w", path, errNoFile)
	}
	octets := &io.LimitedReader{R: f, N: maxFile + 1}
	decoded, err := io.ReadAll(text.NewReader(octets))
	if err != nil {
		return nil, fmt.Errorf("read lease file: %w", err)
	}
	if octets.N == 0 {
		return nil, fmt.Errorf("read lease file: %w: more than %d octets", ErrLarge, maxFile)
	}
	if bytes.HasPrefix(decoded, []byte("\x1f\x8b")) {
		return nil, fmt.Errorf("read lease file %s: %w", path, errCompressed)
	}
	if info, err = f.Stat(); err != nil {
		return nil, fmt.Errorf("look at lease file: %w", err)
	}
	return &content{decoded, maxFile + 1 - octets.N, info.ModTime(), info}, nil
}

// hold keeps dnsmasq's lease file open that is believed, and reports whether it is another than the one before.
func (f *follower) hold(c *content) (replaced bool) {
	before := f.source.file
	f.source.file = c.info
	if before != nil && os.SameFile(before, c.info) && f.open != nil {
		return false
	}
	f.source.former.add(f.writes)
	f.writes, f.source.former.abandoned = nil, true
	f.release()
	var err error
	if f.open, err = os.Open(f.source.config.Leases); err != nil {
		f.open = nil // it was read just now, and is looked for again
	}
	if f.writes, err = filewatch.WatchWrites(f.source.config.Leases); err != nil {
		f.source.config.Logger.Warn("cannot see who writes dnsmasq's lease file; a backup that lacks one client will look like its release",
			"file", f.source.config.Leases, "error", err)
	}
	return before != nil && !os.SameFile(before, c.info)
}

func (f *follower) release() {
	f.writes.Close()
	f.writes = nil
	if f.open != nil {
		_ = f.open.Close() // it was read only
		f.open = nil
	}
}

// survey is what a lease file says.
type survey struct {
	leases   map[netip.Addr]lease     // of one family; transaction and valid are not set
	refused  map[netip.Addr]bool      // addresses of lines that cannot be used
	unnamed  map[netip.Addr]LineError // leases without DUID: dnsmasq writes * when a client comes back whose lease it has lost
	problems []LineError              // without the file
	server   string                   // the server's DUID, as it is written
	replaced bool                     // it is another file than the one before, or a copy written over it; parseLeases does not know
	first    bool                     // the first whole file of a Run: nobody saw who wrote it; parseLeases does not know
	order    []netip.Addr             // the addresses in the order of the file
	damage   int                      // how many lines are damaged so much that not even the address can be read

	// foreign4 means that an IPv4 file was replaced. It has no DUID that shows a new beginning, and the file before may have had leases that
	// were never read. So dnsmasq may have lost leases, whatever the new file lacks.
	foreign4 bool
}

// errNoClient says that a lease has no DUID, and that it is not known from before.
var errNoClient = fmt.Errorf("%w: dnsmasq has lost it, and the client is not known from before", ErrDUID)

// parseLeasesBy reads the text of a lease file, for the family whose lines parse reads. Of several lines of one address the last counts, as for dnsmasq.
func parseLeasesBy(parse func(string) (lease, bool, error), rest []byte) survey {
	s := survey{leases: map[netip.Addr]lease{}, refused: map[netip.Addr]bool{}, unnamed: map[netip.Addr]LineError{}}
	for n := 1; len(rest) > 0; n++ {
		line, after, whole := bytes.Cut(rest, []byte{'\n'})
		rest = after
		l, ok, err := parse(string(line))
		if !whole && len(line) > 0 {
			ok, err = false, ErrTorn
		}
		switch {
		case err != nil:
			s.problems = append(s.problems, LineError{Line: n, Err: err, text: string(line[:min(len(line), 512)])})
			if l.address.IsValid() {
				s.refused[l.address] = true
			} else {
				s.damage++
			}
		case ok:
			s.leases[l.address] = l
			delete(s.refused, l.address)
			delete(s.unnamed, l.address)
			if l.duid == "" {
				s.unnamed[l.address] = LineError{Line: n, Err: errNoClient, text: string(line[:min(len(line), 512)])}
			}
			s.order = append(s.order, l.address)
		default:
			if duid, is := strings.CutPrefix(string(line), "duid "); is {
				s.server = strings.TrimSpace(duid)
			}
			s.extra(line)
		}
	}
	return s
}

// parseLine reads a line of dnsmasq's lease file. ok is false when it is not of an IPv6 lease. With an error the lease has
// its address at most.
func parseLine(line string) (l lease, ok bool, err error) {
	fields := strings.Fields(line)
	switch {
	case len(fields) == 0:
		return lease{}, false, nil
	case fields[0] == "duid":
		if len(fields) != 2 {
			return lease{}, false, fmt.Errorf("%w: %d, want 2", ErrFields, len(fields))
		}
		_, err := parseDUID(fields[1])
		return lease{}, false, err
	case len(fields) == 5 && isIPv4(fields[2]), fields[0] == "vendorclass", fields[0] == "agent-info": // the latter: of dnsmasq 2.91
		return lease{}, false, nil
	case len(fields) < 5:
		return lease{}, false, fmt.Errorf("%w: %d, want 5", ErrFields, len(fields))
	}
	var problems [4]error
	l.address, problems[0] = parseAddress(fields[2])
	if len(fields) != 5 {
		return lease{address: l.address}, false, errors.Join(problems[0], fmt.Errorf("%w: %d, want 5", ErrFields, len(fields)))
	}
	l.expires, problems[1] = parseExpiry(fields[0])
	l.iaid, l.kind, problems[2] = parseIAID(fields[1])
	if fields[4] != "*" {
		l.duid, problems[3] = parseDUID(fields[4])
	}
	if fields[3] != "*" {
		l.name = fields[3]
	}
	for _, err := range problems {
		if err != nil {
			return lease{address: l.address}, false, err
		}
	}
	return l, true, nil
}

func isIPv4(text string) bool {
	a, err := netip.ParseAddr(text)
	return err == nil && a.Is4()
}
