package query

import (
	"encoding/hex"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/internal/safejson"
)

// leaseIPv4 is an address in the answer to a DHCPv4 query, as `leasehold query --json` prints it. Programs outside the project read it.
// What the server did not send is left out.
type leaseIPv4 struct {
	Address         netip.Addr   `json:"address"`
	State           string       `json:"state"` // active; in the answer for all also available, expired, released, abandoned or reset
	HardwareType    uint8        `json:"hardware_type,omitempty"`
	HardwareAddress string       `json:"mac,omitempty"`
	ClientID        string       `json:"client_id,omitempty"`
	Valid           *uint32      `json:"valid,omitempty"` // seconds that are left; 4294967295 is infinite
	LastTransaction *uint32      `json:"last_transaction_seconds,omitempty"`
	HostName        string       `json:"host_name,omitempty"`
	VendorClass     string       `json:"vendor_class,omitempty"`
	RelayAgentInfo  string       `json:"relay_agent_info,omitempty"` // option 82, in hex; the next three are parts of it
	CircuitID       string       `json:"circuit_id,omitempty"`
	RemoteID        string       `json:"remote_id,omitempty"`
	RelayID         string       `json:"relay_id,omitempty"`
	Associated      []netip.Addr `json:"associated,omitempty"` // the other addresses that the query matches
	Options         []optionIPv4 `json:"options,omitempty"`    // the options that --option has requested

	info dhcpv4.SubOptions
}

type optionIPv4 struct {
	Code uint   `json:"code"`
	Data string `json:"data"`
}

func readLease(m *dhcpv4.Message, options []uint) leaseIPv4 {
	value := func(code dhcpv4.OptionCode) []byte {
		v, _ := m.Options.Value(code, nil)
		return v
	}
	seconds := func(code dhcpv4.OptionCode) *uint32 {
		if n, ok := m.Options.Uint32(code); ok {
			return &n
		}
		return nil
	}
	l := leaseIPv4{
		Address: m.ClientAddress, State: dhcpv4.StateActive.String(), HardwareType: m.HardwareType, HardwareAddress: binding.FormatDUID(m.HardwareAddress),
		ClientID: binding.FormatDUID(value(dhcpv4.OptionClientID)), Valid: seconds(dhcpv4.OptionLeaseTime), LastTransaction: seconds(dhcpv4.OptionLastTransaction),
		HostName: string(value(dhcpv4.OptionHostName)), VendorClass: string(value(dhcpv4.OptionVendorClass)), info: value(dhcpv4.OptionRelayAgentInfo),
	}
	if m.Type != dhcpv4.MessageLeaseActive {
		l.State = dhcpv4.State(append(value(dhcpv4.OptionState), byte(dhcpv4.StateAvailable))[0]).String()
	}
	sub := func(code dhcpv4.SubOptionCode) string {
		v, _ := l.info.First(code)
		return hex.EncodeToString(v)
	}
	l.RelayAgentInfo = hex.EncodeToString(l.info)
	l.CircuitID, l.RemoteID, l.RelayID = sub(dhcpv4.SubOptionCircuitID), sub(dhcpv4.SubOptionRemoteID), sub(dhcpv4.SubOptionRelayID)
	for four := range slices.Chunk(value(dhcpv4.OptionAssociatedIP), 4) {
		if a, ok := netip.AddrFromSlice(four); ok && a != l.Address { // only some servers list the lease's own address
			l.Associated = append(l.Associated, a)
		}
	}
	for _, code := range options {
		if v, ok := m.Options.Value(dhcpv4.OptionCode(code), nil); ok {
			l.Options = append(l.Options, optionIPv4{code, hex.EncodeToString(v)})
		}
	}
	return l
}

// appendText appends the lease as readable text.
func (l *leaseIPv4) appendText(b []byte) []byte {
	b = fmt.Appendf(b, "address %v  %s", l.Address, l.State)
	if l.Valid != nil {
		b = fmt.Appendf(b, "  valid %s", terminal.Seconds(*l.Valid))
	}
	if l.LastTransaction != nil {
		b = fmt.Appendf(b, "  last heard of %v ago", time.Duration(*l.LastTransaction)*time.Second)
	}
	b = append(b, '\n')
	line := func(name, value string) {
		if value != "" && value != `""` {
			b = fmt.Appendf(b, "  %-13s %s\n", name, value)
		}
	}
	line("mac", l.HardwareAddress)
	line("client-id", l.ClientID)
	line("host name", strconv.QuoteToGraphic(l.HostName))
	line("vendor class", strconv.QuoteToGraphic(l.VendorClass))
	for code, v := range l.info.All {
		text := hex.EncodeToString(v)
		if utf8.Valid(v) && !strings.ContainsFunc(string(v), func(r rune) bool { return !strconv.IsGraphic(r) }) {
			text += "  " + strconv.QuoteToGraphic(string(v))
		}
		line(subOptionName(code), text)
	}
	for _, o := range l.Options {
		line(fmt.Sprint("option ", o.Code), o.Data)
	}
	line("also has", strings.Trim(fmt.Sprint(l.Associated), "[]"))
	return b
}

func subOptionName(code dhcpv4.SubOptionCode) string {
	switch code {
	case dhcpv4.SubOptionCircuitID:
		return "circuit-id"
	case dhcpv4.SubOptionRemoteID:
		return "remote-id"
	case dhcpv4.SubOptionRelayID:
		return "relay-id"
	}
	return fmt.Sprint("option 82.", code)
}

// leasePrinter prints the messages of a DHCPv4 answer.
type leasePrinter struct {
	w         io.Writer
	json      bool
	printFree bool // whether addresses without a lease are printed
	options   []uint
	printed   int
	negative  dhcpv4.MessageType // the type of the last negative answer, which is not printed; 0 if there was none
}

func (p *leasePrinter) print(m *dhcpv4.Message) (err error) {
	if m.Type != dhcpv4.MessageLeaseActive && !p.printFree {
		p.negative = m.Type
		return nil
	}
	p.printed++
	l := readLease(m, p.options)
	if p.json {
		return safejson.NewEncoder(p.w).Encode(l)
	}
	_, err = p.w.Write(l.appendText(nil))
	return err
}
