package iscdhcp

import (
	"bytes"
	"math"
	"net/netip"
	"strconv"

	"github.com/leasehold/leasehold/feed/internal/lease4"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// block4 has the fields of a lease block that only dhcpd -4 writes.
type block4 struct {
	binding.Lease4
	starts     int64 // seconds since 1970; 0: the block has none
	releasedAt int64 // when the client released the lease, in seconds since 1970; 0: unknown. grants.classify sets it

	// In a failover pair, each update of a lease has a potential expiry. 0: the block has none.
	tstp  int64 // that of this server's last update
	tsfp  int64 // that of the partner's last update or acknowledgement
	atsfp int64 // the same as tsfp, but 0 from this server's grant until the partner's next word
}

// hardwareTypes maps dhcpd's names of hardware types to htype.
var hardwareTypes = map[string]uint8{"ethernet": 1, "token-ring": 6, "fddi": 8, "infiniband": 32}

// lease4 parses the body of a lease block of dhcpd -4.
func (p *recordParser) lease4(address token) {
	a, err := netip.ParseAddr(string(address.text))
	if err != nil || !lease4.Leasable(a) {
		p.problem(newLineError(address, errAddress4, ""))
		return
	}
	r := reader4{parser: p, prefix: netip.PrefixFrom(a, a.BitLen()), v4: &block4{Address: a}, status: free}
	for {
		s, ok := p.statement()
		switch {
		case !ok:
			return
		case s.block && !p.skip():
			p.problem(newLineError(address, ErrTorn, ""))
			return
		case s.close:
			if bad := r.finish(address); bad != nil {
				p.problem(bad)
				return
			}
			if r.lost != nil {
				r.lost.kept = true
				p.problem(r.lost)
			}
			p.leases = append(p.leases, r.lease)
			return
		case !s.block && len(s.words) > 1:
			if bad := r.take(s.words); bad != nil {
				p.problem(bad)
				return
			}
		}
	}
}

// reader4 reads the statements of a lease block.
type reader4 struct {
	lease
	hasStatus bool
	parser    *recordParser
	lost      *lineError // the error of a part that cannot be read; the lease is used without that part
}

func (r *reader4) take(words []token) (bad *lineError) {
	v, last := r.v4, words[len(words)-1]
	switch string(words[0].keyword()) {
	case "starts":
		v.starts, bad = parseTime(words[1:])
	case "ends":
		r.ends, bad = parseTime(words[1:])
	case "cltt":
		r.cltt, bad = parseTime(words[1:])
	case "tstp": // a lease can be used without these three
		v.tstp, _ = parseTime(words[1:])
	case "tsfp":
		v.tsfp, _ = parseTime(words[1:])
	case "atsfp":
		v.atsfp, _ = parseTime(words[1:])
	case "binding":
		if r.status, r.hasStatus = statuses[string(last.keyword())]; last.is("bootp") || last.is("reserved") { // of older releases
			r.status, r.hasStatus = active, true
		}
		if !r.hasStatus {
			return newLineError(last, ErrSyntax, "binding state")
		}
	case "hardware":
		var ok bool
		if v.HardwareType, ok = numbered(hardwareTypes, words[1].keyword()); ok && len(words) > 2 {
			v.HardwareAddress, ok = hexOctets(last.text)
		}
		if !ok {
			return newLineError(last, ErrSyntax, "hardware")
		}
	case "uid":
		v.ClientID = r.optional(last, "uid")
	case "client-hostname":
		v.HostName = r.optional(last, "client-hostname")
	case "set":
		if words[1].is("vendor-class-identifier") {
			v.VendorClass = r.optional(last, "vendor-class-identifier")
		}
	case "option":
		if bytes.HasPrefix(words[1].keyword(), []byte("agent.")) {
			r.subOption(words[1], words[2:])
		}
	}
	return bad
}

// numbered looks up the number of a name in names. It also accepts dhcpd's form "unknown-N", and then returns N.
func numbered(names map[string]uint8, name []byte) (uint8, bool) {
	if digits, is := bytes.CutPrefix(name, []byte("unknown-")); is {
		n, err := strconv.ParseUint(string(digits), 10, 8)
		return uint8(n), err == nil
	}
	n, ok := names[string(name)]
	return n, ok
}

// data decodes a binary value, which dhcpd writes as a quoted string or in hex.
func data(t token) ([]byte, bool) {
	if t.kind != quoted {
		return hexOctets(t.text)
	}
	octets, err := t.octets()
	return octets, err == nil
}

func (r *reader4) optional(t token, name string) []byte {
	octets, ok := data(t)
	if !ok {
		r.lost = newLineError(t, ErrString, name)
	}
	return octets
}

// subOption appends a sub-option to option 82, or skips it if it cannot be read. dhcpd writes sub-options in the order in which it received
// them.
func (r *reader4) subOption(name token, words []token) {
	code, value, ok := r.parser.subOptions.subOption(name.keyword()[len("agent."):], words)
	if !ok {
		r.lost = newLineError(name, ErrRelays, "option 82")
		r.parser.unread.add(name.text)
		return
	}
	r.v4.RelayAgentInfo, r.parser.option82 = append(append(r.v4.RelayAgentInfo, code, byte(len(value))), value...), true
}

// finish computes the lease's times. It returns an error if the lease cannot be used.
func (r *reader4) finish(address token) *lineError {
	v := r.v4
	if err := lease4.Trim(&v.Lease4); err != nil {
		r.lost = &lineError{line: address.line, err: err}
	}
	r.transaction = max(v.starts, r.cltt)
	switch {
	case !r.hasStatus:
		return newLineError(address, ErrMissing, "binding state")
	case r.transaction > math.MaxUint32:
		return newLineError(address, ErrTime, "starts or cltt")
	case r.status != active:
		return nil
	case r.ends == 0:
		return newLineError(address, ErrMissing, "ends")
	case r.transaction <= 0:
		return newLineError(address, ErrMissing, "starts")
	case !v.hasClient():
		return newLineError(address, ErrMissing, "hardware or uid")
	}
	r.setTimes4(r.cltt < v.starts)
	return nil
}

// setTimes4 computes the transaction and the lifetime of an active lease. isCopy says that the failover partner has granted it.
//
// A server of a failover pair also writes the leases that its partner has granted. Such a copy has the right starts and ends. But cltt, option
// 82 and names are missing, or date from the last time that this server served the client. So the copy is dated one second early, with the
// same end. It then overrides all earlier transactions, but never the partner's own report.
func (l *lease) setTimes4(isCopy bool) {
	if isCopy {
		l.transaction = l.v4.starts - 1
	}
	if isCopy && l.cltt > 0 {
		l.v4.RelayAgentInfo = nil // the client may have moved since
	}
	if l.valid = binding.Infinity; l.ends != never {
		l.valid = min(max(lifetime(l.ends-l.transaction), 1), binding.Infinity-1)
	}
}

func (v *block4) hasClient() bool { return len(v.HardwareAddress) > 0 || len(v.ClientID) > 0 }

// endsAfter is by how many milliseconds an end is dated after a whole second. So the end applies to a transaction of that second, even if the other
// server of a failover pair has reported it, but not to a transaction of the next second.
const endsAfter = 250

// change4 returns the upsert or the end for an IPv4 lease. now is in milliseconds since 1970.
func (l *lease) change4(now int64) *ingestv1.Change {
	if l.status == active {
		return new(lease4.Upsert).Fill(&l.v4.Lease4, l.valid, l.transaction, now)
	}
	return lease4.End(&l.v4.Lease4, l.reason(), max(now-l.endTime4(now), 0))
}

// endTime4 returns the time that is reported for the end of an IPv4 lease. It and now are in milliseconds since 1970.
//
// The end beats every earlier report of another server. So if its time is unknown, it is dated at the lease's last transaction, and does not apply to a
// renewal that this server has not seen. A release is dated one second early, because the client may get the address again from the other server
// within the same second. A release in the future was dated by another clock, and its time counts as unknown.
func (l *lease) endTime4(now int64) int64 {
	second := l.transaction
	if at := l.v4.releasedAt; at <= now/1000 {
		second = max(second, at-1)
	}
	return second*1000 + endsAfter
}
