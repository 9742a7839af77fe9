package record

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"net/netip"

	"github.com/leasehold/leasehold/feed/internal/shared"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// The states of a lease in the file. State 3 and 4 exist since Kea 3.0.
const (
	StateDefault = iota
	StateDeclined
	StateReclaimed
	StateReleased
	StateRegistered
)

// Row is one record of Kea: a lease, or the end of one. The slices of a Parser's row are valid until the next line is parsed.
type Row struct {
	Prefix     netip.Prefix // /128 for an address; with the host bits that Kea has. The cluster gets Masked
	Kind       binding.Kind
	DUID       []byte // of IPv4: the hardware address; empty for a declined lease
	ClientID   []byte // of IPv4
	AgentInfo  []byte // of IPv4: the value of option 82
	IAID       uint32
	Valid      uint32
	Preferred  uint32
	Expire     int64  // seconds since 1970, at most maxExpire
	Subnet     []byte // the subnet's id, as text
	State      uint8
	FQDNFwd    bool
	FQDNRev    bool
	Hostname   []byte // unescaped
	Relays     []Relay
	RelaysFail error // why the relay data of a lease in force cannot be used; of IPv4 also another part: see Lost
	Shared     bool  // the lease file has other leases for its network, too
	Older      bool  // one of them is newer
}

// Until returns when the lease expires, in seconds since 1970; shared.Forever if it never does.
func (r *Row) Until() int64 {
	if at, ends := r.RunsOut(); ends {
		return at
	}
	return shared.Forever
}

// maxExpire limits the time of expiry, so that sums of times cannot overflow. The cluster has 32 bits each for a last transaction and a lifetime.
const maxExpire = 2 * math.MaxUint32

// Transaction returns the time of the client's last transaction, in seconds since 1970.
func (r *Row) Transaction() int64 { return r.Expire - int64(r.Valid) }

// Leased reports whether the row is a lease, and not an end. The lease may have expired.
func (r *Row) Leased() bool { return r.State == StateDefault && r.Valid > 0 }

// Expired reports whether Kea has reclaimed the lease because it ran out by Kea's clock. Since 2.4 Kea also reclaims released leases, but
// sets both their lifetimes to 0. An expired lease keeps its preferred lifetime, even in the line that deletes it. IPv4 has no such lifetime, so
// each of its reclaimed leases counts.
func (r *Row) Expired() bool {
	return r.State == StateReclaimed && (r.Valid > 0 || r.Preferred > 0 || r.IPv4())
}

// ExpiredAt returns the expiry of a lease that Kea has reclaimed because it ran out: Kea's clock has shown that time. For other rows it returns 0,
// and also for a lease that was given after now, so that the result is never more than a lifetime ahead. All times are seconds since 1970.
func (r *Row) ExpiredAt(now int64) int64 {
	if r.State != StateReclaimed || r.Valid == 0 || r.Valid == binding.Infinity || r.Transaction() > now {
		return 0
	}
	return r.Expire
}

// RunsOut returns when the lease expires; ok is false if it never does.
func (r *Row) RunsOut() (seconds int64, ok bool) { return r.Expire, r.Valid != binding.Infinity }

// Parser turns lines of one file into rows, without allocating once its buffers have grown.
type Parser struct {
	Columns Columns
	Family  *scan.SourceFamily // of the files that are read; see Use
	fields  [maxColumns][]byte
	Width   int // columns of the newest line
	Row     Row
	context UserContext
	plain   bool // texts have no escapes, as in a database
}

// field returns a column of the newest line, or nil if the line does not have it.
func (p *Parser) field(c column) []byte {
	if at := p.Columns.At[c]; at >= 0 && at < p.Width {
		return p.fields[at]
	}
	return nil
}

// Skim is Read without the relay data, which takes a quarter of the time. It refuses the same lines.
func (p *Parser) Skim(line []byte, err error) error {
	p.context.checkOnly = true
	err = p.Read(line, err)
	p.context.checkOnly = false
	return err
}

// Read is Parse for a result of scan.Lines.Next. It accepts a last line without a newline if that has as many columns as the line before.
func (p *Parser) Read(line []byte, err error) error {
	if errors.Is(err, scan.ErrTorn) {
		if width := p.Width; p.Parse(line) == nil && p.Width >= width {
			return nil
		}
	}
	if err != nil {
		return err
	}
	return p.Parse(line)
}

// Parse parses a line into p.Row. The error is a *scan.FieldError. Of an end, it reads only what is needed to end the lease.
func (p *Parser) Parse(line []byte) error {
	if err := p.split(line); err != nil {
		return err
	}
	return p.parseFields()
}

// parseFields parses p.fields into p.Row.
func (p *Parser) parseFields() error {
	p.Row = Row{DUID: p.Row.DUID[:0], ClientID: p.Row.ClientID[:0], Hostname: p.Row.Hostname[:0]}
	r := &p.Row
	numbers := [...]struct {
		column column
		most   uint64
		value  uint64
	}{
		{colValid, math.MaxUint32, 0}, {colExpire, maxExpire, 0}, {colSubnet, math.MaxUint32, 0}, {colPreferred, math.MaxUint32, 0},
		{colType, uint64(binding.PD), 0}, {colIAID, math.MaxUint32, 0}, {colPrefixLen, 128, 0}, {colForward, 1, 0}, {colReverse, 1, 0},
		{colState, StateRegistered, 0},
	}
	for i := range numbers {
		n := &numbers[i]
		text := p.field(n.column)
		if len(text) == 0 && (n.column == colState || p.Columns.At[n.column] < 0) {
			continue // schemas before 3.0 have no states, and IPv4 has fewer columns
		}
		var ok bool
		if n.value, ok = scan.ParseUint(text, n.most); !ok && n.column == colIAID {
			n.value, ok = parseNegative(text)
		}
		if !ok {
			n.value, ok = scan.ParseUint(bytes.TrimSuffix(text, pointZero), n.most)
		}
		if !ok {
			return scan.NewFieldError(columnNames[n.column], fmt.Errorf("%w 0 to %d%s", scan.ErrNumber, n.most, numberHint(text)), text)
		}
	}
	r.Valid, r.Expire, r.Subnet, r.Preferred = uint32(numbers[0].value), int64(numbers[1].value), bytes.TrimSuffix(p.field(colSubnet), pointZero), uint32(numbers[3].value)
	r.Kind, r.IAID = binding.Kind(numbers[4].value), uint32(numbers[5].value)
	r.Expire = normalizeExpire(r.Expire, r.Valid)
	r.FQDNFwd, r.FQDNRev, r.State = numbers[7].value == 1, numbers[8].value == 1, uint8(numbers[9].value)
	if p.Columns.Family == scan.IPv4 {
		return p.parse4()
	}
	var err error
	if r.Prefix, err = leasePrefix(p.field(ColAddress), r.Kind, int(numbers[6].value), "address"); err != nil {
		return err
	}
	return p.parseClient()
}

// parse4 reads the rest of a line of the DHCPv4 server.
func (p *Parser) parse4() error {
	p.parseHostname()
	return p.Row.finish4(fields4{p.field(ColAddress), p.field(colDUID), p.field(colClientID), "address", "hwaddr", "client_id", "user_context"},
		func() (*UserContext, error) { return &p.context, p.parseContext() })
}

func (p *Parser) parseHostname() {
	if p.plain {
		p.Row.Hostname = append(p.Row.Hostname, p.field(colHostname)...)
	} else {
		p.Row.Hostname = scan.AppendUnescaped(p.Row.Hostname, p.field(colHostname))
	}
}

func (p *Parser) parseContext() error {
	if text := p.field(colContext); p.plain && len(text) > 0 {
		return p.context.read(text)
	}
	return p.context.Parse(p.field(colContext))
}

// Use has the parser read the lines of a file with these columns. The error, which wraps ErrHeader, says that the source is of Kea's other server.
func (p *Parser) Use(c Columns) error {
	if p.Family == nil {
		p.Family = new(scan.SourceFamily)
	}
	if !p.Family.Claim(c.Family) {
		return otherServer(c.Family)
	}
	p.Columns, p.Width = c, c.Count
	return nil
}

// numberHint returns advice for the operator if a numeric column holds a date, or a number that a spreadsheet has rounded. Otherwise it returns "".
func numberHint(text []byte) string {
	if bytes.Contains(text, []byte("E+")) || bytes.Contains(text, []byte("e+")) {
		return ", but one that a spreadsheet has rounded (copy Kea's file again, and do not save it in a spreadsheet)"
	}
	if bytes.IndexByte(text, '-') < 1 || bytes.IndexByte(text, ':') < 0 {
		return ""
	}
	return ", but a date, as in Kea's database (kea-admin lease-dump writes numbers since Kea 2.2; with an older one use --control)"
}

// pointZero is a suffix that some programs add to whole numbers when they save the file. They treat a column with empty cells as floating point.
var pointZero = []byte(".0")

// parseClient parses the DUID. If the lease has not ended, it also parses the host name and the relay data.
func (p *Parser) parseClient() error {
	r := &p.Row
	text := p.field(colDUID)
	if string(text) == "0:00:00" {
		text = nil // Kea's 00:00:00, which a spreadsheet has taken for a time
	}
	var ok bool
	if r.DUID, ok = binding.AppendHex(r.DUID, text); !ok || len(r.DUID) > binding.MaxDUID {
		return scan.NewFieldError("duid", fmt.Errorf("%w of 1 to %d octets in hex", scan.ErrDUID, binding.MaxDUID), text)
	}
	if isNoDUID(r.DUID) {
		r.DUID = r.DUID[:0]
	}
	if !r.Leased() {
		return nil
	}
	if len(r.DUID) == 0 {
		return scan.NewFieldError("duid", fmt.Errorf("%w: a lease without client", scan.ErrDUID), text)
	}
	if at := r.Transaction(); at < 0 || at > math.MaxUint32 {
		return scan.NewFieldError("expire", fmt.Errorf("%w: the last transaction would be %d seconds after 1970", scan.ErrNumber, at), p.field(colExpire))
	}
	p.parseHostname()
	if err := p.parseContext(); err != nil {
		return &scan.FieldError{Field: "user_context", Err: err}
	}
	r.Relays, r.RelaysFail = p.context.Relays, p.context.Problem
	return nil
}

// isNoDUID reports whether a DUID is empty or a placeholder. Kea writes 00 (2.2) or 00:00:00 (since 2.4) for a declined lease.
func isNoDUID(duid []byte) bool {
	return len(duid) == 0 || (len(duid) == 1 && duid[0] == 0) || (len(duid) == 3 && duid[0]|duid[1]|duid[2] == 0)
}

// parseNegative parses a negative IAID. PostgreSQL stores IAIDs of 1<<31 and above as negative numbers, and kea-admin lease-dump writes them that way.
func parseNegative(text []byte) (v uint64, ok bool) {
	digits, negative := bytes.CutPrefix(text, []byte{'-'})
	v, ok = scan.ParseUint(digits, 1<<31)
	return 1<<32 - v, ok && negative && v > 0
}

// normalizeExpire converts the column expire to its meaning in Kea's own file: the last transaction plus the lifetime. This is needed for an infinite
// lease, for which Kea's databases and kea-admin lease-dump have only the last transaction.
func normalizeExpire(expire int64, valid uint32) int64 {
	if valid == binding.Infinity && expire < int64(binding.Infinity) {
		return expire + int64(binding.Infinity)
	}
	return expire
}
