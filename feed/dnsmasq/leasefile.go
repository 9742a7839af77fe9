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

// maxFile is the maximum size of the lease file, in octets. It limits memory use.
const maxFile = 512 << 20

// content is the result of one read of the lease file.
type content struct {
	text     []byte
	size     int64 // of the file
	modified time.Time
	info     fs.FileInfo // identifies the file
}

// same reports whether two reads have found the same text and modification time.
func (c *content) same(o *content) bool {
	return c.modified.Equal(o.modified) && bytes.Equal(c.text, o.text)
}

// writeBlock is a block size in octets. dnsmasq writes a large file in parts. The size of each part is that of the C library's buffer, which is a multiple
// of writeBlock.
const writeBlock = 1024

// mayBeCut reports whether the file's size is typical for an unfinished write: zero, or a whole number of blocks. A slow disk or a busy
// machine can delay dnsmasq at such a size, and a block may end with a newline by chance.
func (c *content) mayBeCut() bool { return c.size%writeBlock == 0 }

// checkComplete returns an error if the file lacks the final newline, or the line with the server's DUID. A dnsmasq that serves DHCPv6 writes
// that line before any lease, and when it starts.
func (c *content) checkComplete() error {
	switch {
	case len(c.text) > 0 && c.text[len(c.text)-1] != '\n':
		return ErrTorn
	case !bytes.HasPrefix(c.text, []byte("duid ")) && !bytes.Contains(c.text, []byte("\nduid ")):
		return ErrNoDUID
	}
	return nil
}

// readFile reads the lease file, which dnsmasq may be writing at the same time. The returned modification time is reliable only if the next
// read has the same result.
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
	decoded, err := text.ReadAll(octets, maxFile)
	if err != nil {
		return nil, fmt.Errorf("read lease file %s: %w", path, err)
	}
	if bytes.HasPrefix(decoded, []byte("\x1f\x8b")) {
		return nil, fmt.Errorf("read lease file %s: %w", path, errCompressed)
	}
	if info, err = f.Stat(); err != nil {
		return nil, fmt.Errorf("look at lease file: %w", err)
	}
	return &content{decoded, maxFile + 1 - octets.N, info.ModTime(), info}, nil
}

// keepOpen keeps the accepted lease file open, and watches its writes. It reports whether that file has replaced the previous one.
func (f *follower) keepOpen(c *content) (replaced bool) {
	before := f.source.file
	f.source.file = c.info
	if before != nil && os.SameFile(before, c.info) && f.open != nil {
		return false
	}
	f.source.former.add(f.writes)
	f.writes, f.source.former.abandoned = nil, true
	f.closeFile()
	var err error
	if f.open, err = os.Open(f.source.config.Leases); err != nil {
		f.open = nil // the file was just read; the next call tries again
	}
	if f.writes, err = filewatch.WatchWrites(f.source.config.Leases); err != nil {
		f.source.config.Logger.Warn("cannot see who writes dnsmasq's lease file; a backup that lacks one client will look like its release",
			"file", f.source.config.Leases, "error", err)
	}
	return before != nil && !os.SameFile(before, c.info)
}

func (f *follower) closeFile() {
	f.writes.Close()
	f.writes = nil
	if f.open != nil {
		_ = f.open.Close() // it was read only
		f.open = nil
	}
}

// parsedFile is the parsed content of a lease file.
type parsedFile struct {
	leases   map[netip.Addr]lease     // the leases of one address family; their fields transaction and valid are not set
	refused  map[netip.Addr]bool      // addresses of lines that cannot be used
	unnamed  map[netip.Addr]LineError // leases without a DUID; dnsmasq writes * if it has lost a client's lease and the client returns
	problems []LineError              // File is not set in these errors
	server   string                   // the server's DUID, as it is written
	replaced bool                     // whether the file has replaced the previous one, or was copied over it; set by acceptFile
	first    bool                     // whether this is the first complete file of a Run, so the agent did not see who wrote it; set by acceptFile
	order    []netip.Addr             // the addresses in the order of the file
	damage   int                      // number of lines in which not even the address can be read

	// replaced4 means that an IPv4 file was replaced. Such a file has no DUID that would show a fresh start, and the previous file may have had
	// leases that were never read. So dnsmasq may have lost leases, even if the new file lacks no known lease.
	replaced4 bool
}

// errNoClient means that a lease has no DUID in the file, and that the agent does not know its client either.
var errNoClient = fmt.Errorf("%w: dnsmasq has lost it, and the client is not known from before", ErrDUID)

// parseLeasesBy parses the text of a lease file. The function parse selects the address family. If an address has several lines, the last one
// is valid, as in dnsmasq.
func parseLeasesBy(parse func(string) (lease, bool, error), rest []byte) parsedFile {
	s := parsedFile{leases: map[netip.Addr]lease{}, refused: map[netip.Addr]bool{}, unnamed: map[netip.Addr]LineError{}}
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
			s.parseOptionLine(line)
		}
	}
	return s
}

// parseLine parses a line of dnsmasq's lease file. ok is false if the line is not an IPv6 lease. After an error, only the address of the lease
// may be set.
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
