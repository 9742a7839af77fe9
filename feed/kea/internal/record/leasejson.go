package record

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strconv"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// ErrMissing means that a lease in JSON lacks a required member.
var ErrMissing = errors.New("missing")

// The indexes of the numeric members of a lease in JSON.
const (
	numCLTT = iota
	numExpire
	numIAID
	numPreferred
	numPrefixLen
	numState
	numSubnet
	numValid
	numberCount
)

// leaseNumbers has the name and the largest allowed value of each numeric member.
var leaseNumbers = [numberCount]struct {
	name string
	most uint64
}{
	numCLTT: {"cltt", math.MaxUint32}, numExpire: {"expire", maxExpire}, numIAID: {"iaid", math.MaxUint32},
	numPreferred: {"preferred-lft", math.MaxUint32}, numPrefixLen: {"prefix-len", 128}, numState: {"state", StateRegistered},
	numSubnet: {"subnet-id", math.MaxUint32}, numValid: {"valid-lft", math.MaxUint32},
}

// leaseJSON reads one lease as Kea's commands write it:
//
//	{"cltt": 1795424333, "duid": "00:03:…", "fqdn-fwd": false, "fqdn-rev": false, "hostname": "", "hw-address": "02:00:…", "iaid": 7,
//	 "ip-address": "2001:db8::1", "preferred-lft": 3600, "state": 0, "subnet-id": 1, "type": "IA_NA", "user-context": {…}, "valid-lft": 7200}
//
// A prefix is of type IA_PD and has prefix-len. lease6-bulk-apply has expire (cltt + valid-lft) in place of cltt. Unknown members
// are ignored, and so is hw-address (see feed/kea/DESIGN.md). Members that a script may leave out, as with
// lease6-add: type (IA_NA), state (0), subnet-id, hostname, fqdn-fwd and fqdn-rev.
//
// A lease of the DHCPv4 server has hw-address and client-id in place of duid, iaid, type and preferred-lft.
type leaseJSON struct {
	json     scan.Reader
	values   [numberCount]uint64
	seen     [numberCount]bool
	address  []byte
	family   scan.Family
	duid     []byte // the DUID; for IPv4, the hw-address
	clientID []byte
	context  []byte // the unparsed JSON of user-context
	row      Row
}

// ParseLease parses a lease in Kea's JSON. The row owns its octets. The error is a *scan.FieldError; into is then unchanged. As in the lease file,
// only the necessary members of an end are read, and unusable relay data is no error: see Row.RelaysFail.
func ParseLease(family scan.Family, text []byte, into *Row) error {
	l := leaseJSON{json: scan.Reader{Src: text, Octets: true}, family: family}
	err := l.json.Object(l.member)
	if err == nil {
		err = l.json.End()
	}
	if err == nil {
		err = l.finish()
	}
	if err == nil {
		*into = l.row
		return nil
	}
	if field, ok := errors.AsType[*scan.FieldError](err); ok {
		return field
	}
	return &scan.FieldError{Err: err}
}

func (l *leaseJSON) member(key []byte) error {
	var err error
	switch string(key) {
	case "duid":
		l.duid, err = l.text("duid")
	case "hw-address":
		if l.family != scan.IPv4 {
			return l.json.Skip()
		}
		l.duid, err = l.text("hw-address")
	case "client-id":
		l.clientID, err = l.text("client-id")
	case "hostname":
		l.row.Hostname, err = l.text("hostname")
	case "ip-address":
		l.address, err = l.text("ip-address")
	case "type":
		err = l.kind()
	case "fqdn-fwd":
		l.row.FQDNFwd, err = l.boolean("fqdn-fwd")
	case "fqdn-rev":
		l.row.FQDNRev, err = l.boolean("fqdn-rev")
	case "user-context":
		start := l.json.Offset()
		err = l.json.Skip()
		l.context = l.json.Src[start:l.json.Pos]
	default:
		err = l.number(key)
	}
	return err
}

// text reads a string, and copies it.
func (l *leaseJSON) text(field string) ([]byte, error) {
	s, err := l.json.String()
	if err != nil {
		return nil, &scan.FieldError{Field: field, Err: err}
	}
	return bytes.Clone(s), nil
}

func (l *leaseJSON) boolean(field string) (bool, error) {
	v, err := l.json.Boolean()
	if err != nil {
		return false, &scan.FieldError{Field: field, Err: err}
	}
	return v, nil
}

var leaseKinds = map[string]binding.Kind{"IA_NA": binding.NA, "IA_TA": binding.TA, "IA_PD": binding.PD}

func (l *leaseJSON) kind() error {
	text, err := l.text("type")
	if err != nil {
		return err
	}
	var known bool
	if l.row.Kind, known = leaseKinds[string(text)]; !known {
		return scan.NewFieldError("type", errors.New("neither IA_NA, IA_TA nor IA_PD"), text)
	}
	return nil
}

// number reads a member that is in leaseNumbers, and skips any other.
func (l *leaseJSON) number(key []byte) error {
	for i := range leaseNumbers {
		n := &leaseNumbers[i]
		if n.name != string(key) {
			continue
		}
		v, err := l.json.Unsigned(n.most)
		if err != nil {
			return &scan.FieldError{Field: n.name, Err: fmt.Errorf("%w 0 to %d: %w", scan.ErrNumber, n.most, err)}
		}
		l.values[i], l.seen[i] = v, true
		return nil
	}
	return l.json.Skip()
}

// finish builds the row from the members that were read.
func (l *leaseJSON) finish() error {
	for _, i := range []int{numValid, numIAID} {
		if !l.seen[i] && (i == numValid || l.family != scan.IPv4) {
			return &scan.FieldError{Field: leaseNumbers[i].name, Err: ErrMissing}
		}
	}
	r := &l.row
	r.Valid, r.Preferred, r.IAID = uint32(l.values[numValid]), uint32(l.values[numPreferred]), uint32(l.values[numIAID])
	r.State = uint8(l.values[numState])
	switch {
	case l.seen[numExpire]:
		r.Expire = int64(l.values[numExpire])
	case l.seen[numCLTT]:
		r.Expire = int64(l.values[numCLTT]) + int64(r.Valid)
	default:
		return &scan.FieldError{Field: "cltt", Err: fmt.Errorf("%w, and so is expire", ErrMissing)}
	}
	if l.seen[numSubnet] {
		r.Subnet = strconv.AppendUint(nil, l.values[numSubnet], 10)
	}
	if l.family == scan.IPv4 {
		return r.finish4(fields4{l.address, l.duid, l.clientID, "ip-address", "hw-address", "client-id", "user-context"}, l.userContext)
	}
	if r.Kind == binding.PD && !l.seen[numPrefixLen] {
		return &scan.FieldError{Field: "prefix-len", Err: ErrMissing}
	}
	var err error
	if r.Prefix, err = leasePrefix(l.address, r.Kind, int(l.values[numPrefixLen]), "ip-address"); err != nil {
		return err
	}
	return l.finishClient()
}

// finishClient adds the DUID to the row. If the lease has not ended, it also adds the relay data.
func (l *leaseJSON) finishClient() error {
	r := &l.row
	var ok bool
	if r.DUID, ok = binding.AppendHex(nil, l.duid); !ok || len(r.DUID) > binding.MaxDUID {
		return scan.NewFieldError("duid", fmt.Errorf("%w of 1 to %d octets in hex", scan.ErrDUID, binding.MaxDUID), l.duid)
	}
	if isNoDUID(r.DUID) {
		r.DUID = nil
	}
	if !r.Leased() {
		r.Hostname = nil
		return nil
	}
	switch {
	case len(r.DUID) == 0:
		return scan.NewFieldError("duid", fmt.Errorf("%w: a lease without client", scan.ErrDUID), l.duid)
	case !l.seen[numPreferred]:
		return &scan.FieldError{Field: "preferred-lft", Err: ErrMissing}
	case r.Transaction() < 0 || r.Transaction() > math.MaxUint32:
		return &scan.FieldError{Field: "expire", Err: fmt.Errorf("%w: %d, with the valid lifetime %d", scan.ErrNumber, r.Expire, r.Valid)}
	case l.context == nil:
		return nil
	}
	context, err := l.userContext()
	if err != nil {
		return &scan.FieldError{Field: "user-context", Err: err}
	}
	r.Relays, r.RelaysFail = context.Relays, context.Problem
	return nil
}

func (l *leaseJSON) userContext() (*UserContext, error) {
	context := new(UserContext)
	if l.context == nil {
		return context, nil
	}
	return context, context.read(l.context)
}

// leasePrefix parses an address, or a prefix of the given length. It keeps host bits, which a reserved prefix can have in Kea. The error is a
// *scan.FieldError.
func leasePrefix(text []byte, kind binding.Kind, bits int, addressField string) (netip.Prefix, error) {
	a, ok := scan.ParseAddr(text)
	if !ok || a.Is4In6() || a.IsUnspecified() || a.IsMulticast() || a.IsLinkLocalUnicast() {
		return netip.Prefix{}, scan.NewFieldError(addressField, scan.ErrAddress, text)
	}
	if kind != binding.PD {
		bits = a.BitLen()
	}
	p := netip.PrefixFrom(a, bits)
	if p.Masked().Addr().IsUnspecified() {
		return netip.Prefix{}, scan.NewFieldError(addressField, scan.ErrAddress, fmt.Appendf(nil, "%v", p))
	}
	return p, nil
}
