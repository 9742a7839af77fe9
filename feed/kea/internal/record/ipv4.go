package record

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"

	"github.com/leasehold/leasehold/feed/internal/lease4"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

var (
	errAddress4 = errors.New("not an IPv4 address that a client can have")
	errNoClient = errors.New("a lease with neither a hardware address nor a client-id")
	errHex      = errors.New("not octets in hex")
)

// IPv4 reports whether the row is of Kea's DHCPv4 server.
func (r *Row) IPv4() bool { return r.Prefix.Addr().Is4() }

// Lease4 returns the lease of such a row, which shares its octets. Kea does not keep the hardware type, so the cluster assumes Ethernet.
func (r *Row) Lease4() binding.Lease4 {
	return binding.Lease4{Address: r.Prefix.Addr(), HardwareAddress: r.DUID, ClientID: r.ClientID, HostName: r.Hostname, RelayAgentInfo: r.AgentInfo}
}

// fields4 has the unparsed fields of a DHCPv4 lease. For error messages, it also has their names in the lease file or in Kea's JSON.
type fields4 struct {
	address, hardware, clientID                          []byte
	addressName, hardwareName, clientIDName, contextName string
}

// finish4 completes a DHCPv4 row whose numbers and host name are already set. It calls context to read the user context, if the lease is in force. An
// unusable optional part is left out and recorded in RelaysFail. A lease without a usable address, client or transaction time is an error.
func (r *Row) finish4(f fields4, context func() (*UserContext, error)) error {
	a, ok := scan.IPv4.ParseAddr(f.address)
	if !ok || !lease4.Leasable(a) {
		return scan.NewFieldError(f.addressName, errAddress4, f.address)
	}
	r.Prefix, r.Kind = netip.PrefixFrom(a, a.BitLen()), binding.NA
	var lost error
	if r.ClientID, ok = binding.AppendHex(r.ClientID, f.clientID); !ok {
		r.ClientID, lost = nil, scan.NewFieldError(f.clientIDName, errHex, f.clientID)
	}
	if r.DUID, ok = binding.AppendHex(r.DUID, f.hardware); !ok {
		return scan.NewFieldError(f.hardwareName, errHex, f.hardware)
	}
	if r.Leased() {
		u, err := context()
		if err == nil {
			r.AgentInfo, err = u.AgentInfo, u.Problem
		}
		if err != nil {
			r.AgentInfo, lost = nil, &scan.FieldError{Field: f.contextName, Err: err}
		}
	}
	l := r.Lease4()
	if err := lease4.Trim(&l); err != nil {
		r.DUID, r.ClientID, r.Hostname, r.AgentInfo, lost = l.HardwareAddress, l.ClientID, l.HostName, l.RelayAgentInfo, &scan.FieldError{Err: err}
	}
	if !r.Leased() {
		return nil
	}
	if len(r.DUID) == 0 && len(r.ClientID) == 0 {
		return scan.NewFieldError(f.hardwareName, errNoClient, f.hardware)
	}
	r.RelaysFail = lost
	return r.checkTransaction()
}

// Lost returns the field that had to be left out of a row with RelaysFail, and why. context is the name of the user context.
func (r *Row) Lost(context string) (field string, err error) {
	if f, ok := errors.AsType[*scan.FieldError](r.RelaysFail); ok {
		return f.Field, f.Err
	}
	return context, r.RelaysFail
}

// LostLine is Lost for a line of the lease file.
func (r *Row) LostLine(file string, line int) *scan.LineError {
	field, err := r.Lost("user_context")
	return &scan.LineError{File: file, Line: line, Field: field, Kept: true, Err: err}
}

// agentInfo takes option 82 from the user context of a DHCPv4 lease:
//
//	2.2:  {"ISC": {"relay-agent-info": "0x0104…"}}
//	2.4:  {"ISC": {"relay-agent-info": {"relay-id": "…", "remote-id": "…", "sub-options": "0x0104…"}}}
func (u *UserContext) agentInfo() error {
	if u.json.Next() != '{' {
		return u.subOptions()
	}
	return u.json.Object(func(key []byte) error {
		if string(key) == "sub-options" {
			return u.subOptions()
		}
		return u.json.Skip()
	})
}

func (u *UserContext) subOptions() error {
	text, ok, err := u.string("relay-agent-info")
	if !ok {
		return err
	}
	if u.AgentInfo, ok = binding.AppendHex(u.AgentInfo[:0], text); !ok || len(text) > 0 && !bytes.HasPrefix(text, []byte("0x")) {
		u.noteProblem("relay-agent-info %q is not hex with 0x before it", scan.Clip(text))
	}
	return nil
}

// checkTransaction returns an error if the last transaction does not fit into the cluster's 32 bits.
func (r *Row) checkTransaction() error {
	if at := r.Transaction(); at < 0 || at > 1<<32-1 {
		return &scan.FieldError{Field: "expire", Err: fmt.Errorf("%w: the last transaction would be %d seconds after 1970", scan.ErrNumber, at)}
	}
	return nil
}
