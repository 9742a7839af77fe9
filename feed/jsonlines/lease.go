package jsonlines

import (
	"math"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// keyObject has the members that identify a binding and its client, and the age of the change.
type keyObject struct {
	Change     string   `json:"change"`
	Address    string   `json:"address"`
	Prefix     string   `json:"prefix"`
	Temporary  bool     `json:"temporary"`
	DUID       string   `json:"duid"`
	IAID       *whole   `json:"iaid"`
	AgeSeconds *seconds `json:"age_seconds"`
	Source     string   `json:"source"` // printed by `leasehold bindings --json`; ignored
	State      string   `json:"state"`  // printed by `leasehold bindings --json`; in a lease it must be "active"
}

// leaseObject is a lease.
type leaseObject struct {
	keyObject
	Preferred       *whole         `json:"preferred"`
	Valid           *whole         `json:"valid"`
	LastTransaction *seconds       `json:"last_transaction"`
	Link            string         `json:"link"`
	Sender          string         `json:"sender"`
	Relays          []relayObject  `json:"relays"`
	Options         []optionObject `json:"options"`
}

// endObject is the end of a lease.
type endObject struct {
	keyObject
	Reason string   `json:"reason"`
	Ended  *seconds `json:"ended"`
}

func parseLease(octets []byte) (line, error) {
	var o leaseObject
	if err := decode(octets, &o, true); err != nil {
		return line{}, err
	}
	l := &ingestv1.Lease{LinkName: o.Link}
	kind, prefix, duid, err := o.key()
	if err != nil {
		return line{}, err
	}
	switch {
	case duid == nil:
		return line{}, newFieldError("duid", "missing")
	case o.IAID == nil:
		return line{}, newFieldError("iaid", "missing")
	}
	if err := checkLease(o.Valid, o.State, o.Link); err != nil {
		return line{}, err
	}
	l.Kind, l.Address, l.PrefixLength = ingestv1.Kind(kind), prefix.Masked().Addr().AsSlice(), uint32(prefix.Bits())
	l.Duid, l.Iaid, l.Valid, l.Preferred = duid, uint32(*o.IAID), uint32(*o.Valid), uint32(*o.Valid)
	if o.Preferred != nil {
		l.Preferred = uint32(min(*o.Preferred, *o.Valid))
	}
	at, err := parseWhen(o.AgeSeconds, o.LastTransaction, "last_transaction")
	if err != nil {
		return line{}, err
	}
	if err := o.fillRelays(l); err != nil {
		return line{}, err
	}
	if l.Options, err = appendOptions(nil, "options", o.Options, binding.MaxOptions); err != nil {
		return line{}, err
	}
	return line{change: &ingestv1.Change{Change: &ingestv1.Change_Upsert{Upsert: l}}, at: at, prefix: prefix}, nil
}

func parseEnd(octets []byte) (line, error) {
	var o endObject
	if err := decode(octets, &o, true); err != nil {
		return line{}, err
	}
	kind, prefix, duid, err := o.key()
	if err != nil {
		return line{}, err
	}
	e := &ingestv1.End{Kind: ingestv1.Kind(kind), Address: prefix.Masked().Addr().AsSlice(), PrefixLength: uint32(prefix.Bits()), Duid: duid}
	switch {
	case duid != nil && o.IAID == nil:
		return line{}, newFieldError("iaid", "missing, but duid is given: give both or neither")
	case duid == nil && o.IAID != nil:
		return line{}, newFieldError("duid", "missing, but iaid is given: give both or neither")
	case o.IAID != nil:
		e.Iaid = uint32(*o.IAID)
	}
	if e.Reason, err = parseReason(o.Reason); err != nil {
		return line{}, err
	}
	at, err := parseWhen(o.AgeSeconds, o.Ended, "ended")
	if err != nil {
		return line{}, err
	}
	return line{change: &ingestv1.Change{Change: &ingestv1.Change_End{End: e}}, at: at, prefix: prefix}, nil
}

// checkLease checks the members that leases of both families have.
func checkLease(valid *whole, state, link string) error {
	switch {
	case valid == nil:
		return newFieldError("valid", "missing")
	case *valid == 0:
		return newFieldError("valid", `0: a lease that is over is {"change":"end"}`)
	case state != "" && normalize(state) != binding.Active.String():
		return newFieldError("state", `%.40q: a lease that is over is {"change":"end"}`, state)
	case len(link) > binding.MaxLinkName:
		return newFieldError("link", "%d octets, want at most %d", len(link), binding.MaxLinkName)
	}
	return nil
}

// parseReason reads why a lease has ended.
func parseReason(text string) (ingestv1.Reason, error) {
	reasons := map[string]ingestv1.Reason{"": ingestv1.Reason_REASON_DELETED, "deleted": ingestv1.Reason_REASON_DELETED,
		"expired": ingestv1.Reason_REASON_EXPIRED, "released": ingestv1.Reason_REASON_RELEASED, "declined": ingestv1.Reason_REASON_DECLINED}
	reason, known := reasons[normalize(text)]
	if !known {
		return 0, newFieldError("reason", "%.40q: want deleted, expired, released or declined", text)
	}
	return reason, nil
}

// key parses the members that identify the binding and the client. duid is nil if the line has none. A server may delegate a prefix with bits
// set after its length. The result keeps these bits. The cluster stores the masked prefix, as routers do.
func (o *keyObject) key() (kind binding.Kind, prefix netip.Prefix, duid []byte, err error) {
	field := "address"
	switch {
	case (o.Address == "") == (o.Prefix == ""):
		return 0, prefix, nil, newFieldError("address", "want either address or prefix")
	case o.Prefix != "":
		kind, field = binding.PD, "prefix"
		if prefix, err = typed.Prefix(o.Prefix); err != nil {
			return 0, prefix, nil, newFieldError(field, "%w", err)
		}
		if o.Temporary {
			return 0, prefix, nil, newFieldError("temporary", "not allowed with prefix")
		}
	default:
		a, errAddr := parseAddress(o.Address)
		if errAddr != nil {
			return 0, prefix, nil, newFieldError(field, "%w", errAddr)
		}
		if a.Zone() != "" {
			return 0, prefix, nil, newFieldError(field, "%q has a zone", o.Address)
		}
		prefix = netip.PrefixFrom(a, a.BitLen())
		if o.Temporary {
			kind = binding.TA
		}
	}
	test := binding.Change{Event: binding.End, Reason: binding.Deleted, Binding: binding.Binding{Kind: kind, Prefix: prefix.Masked()}}
	if err := test.Validate(); err != nil {
		return 0, prefix, nil, newFieldError(field, "%w", err)
	}
	if o.DUID == "" {
		return kind, prefix, nil, nil
	}
	if duid, err = idField("duid", o.DUID, binding.MaxDUID); err != nil {
		return 0, prefix, nil, err
	}
	return kind, prefix, duid, nil
}

// maxSeconds is the limit for times and ages. The receiver later caps them at a hundred years.
const maxSeconds = 1 << 40

// parseWhen parses the time of a change, which is given as an age or as an absolute time. Without either, the time is now. name is the JSON member that
// holds the absolute time, for error messages.
func parseWhen(age, at *seconds, name string) (timestamp, error) {
	switch {
	case age != nil && at != nil:
		return timestamp{}, newFieldError("age_seconds", "want either age_seconds or %s", name)
	case age != nil && math.Abs(float64(*age)) > maxSeconds:
		return timestamp{}, newFieldError("age_seconds", "%v seconds is out of range", *age)
	case at != nil && math.Abs(float64(*at)) > maxSeconds:
		return timestamp{}, newFieldError(name, "%v: want seconds since 1970", *at)
	case age != nil:
		return timestamp{ms: int64(math.Round(float64(*age) * 1000))}, nil
	case at != nil:
		return timestamp{absolute: true, ms: int64(math.Round(float64(*at) * 1000))}, nil
	}
	return timestamp{}, nil
}

// idField parses a member that is an identifier of 1 to limit octets.
func idField(name, text string, limit int) ([]byte, error) {
	return octetsField(typed.ID, name, text, limit)
}

func octetsField(read func(string) ([]byte, error), name, text string, limit int) ([]byte, error) {
	b, err := read(text)
	if err != nil {
		return nil, newFieldError(name, "%w", err)
	}
	if len(b) == 0 || len(b) > limit {
		return nil, newFieldError(name, "%d octets, want 1 to %d", len(b), limit)
	}
	return b, nil
}
