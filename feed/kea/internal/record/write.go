package record

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Writer turns leases into the lines of a lease file, in the format of Kea 2.2. Later releases of Kea convert that format when they read the file.
type Writer struct {
	header  string
	columns Columns
	fields  [][]byte

	hardware int // the index of the column hwaddr for DHCPv6; 0 for DHCPv4
}

// NewWriter returns a Writer for the lease file of Kea's DHCPv4 or DHCPv6 server.
func NewWriter(family scan.Family) *Writer {
	w := &Writer{header: strings.TrimSuffix(keaHeader, ",pool_id")}
	if family == scan.IPv4 {
		w.header = strings.TrimSuffix(keaHeader4, ",pool_id")
	}
	w.columns, _ = ParseHeader([]byte(w.header)) // cannot fail, because this is Kea's own header
	w.fields = make([][]byte, w.columns.Count)
	if names := strings.Split(w.header, ","); family != scan.IPv4 { // w.columns lacks the hardware columns, because the agent never reads them
		w.hardware = slices.Index(names, "hwaddr")
		// The hardware type is Ethernet, and the source of the address is unknown.
		w.fields[slices.Index(names, "hwtype")], w.fields[slices.Index(names, "hwaddr_source")] = []byte("1"), []byte("0")
	}
	return w
}

// AppendHeader appends the first line of the file, which names the columns.
func (w *Writer) AppendHeader(dst []byte) []byte { return append(append(dst, w.header...), '\n') }

// AppendLine appends the line of the active lease r. The host name in r must be a result of SafeHostname. mac is the MAC address of a DHCPv6 client.
// It is written even if it is zero, because kea-admin 2.2 cannot upload a lease without a MAC address.
func (w *Writer) AppendLine(dst []byte, r *Row, mac [6]byte) []byte {
	if w.hardware > 0 {
		w.fields[w.hardware] = appendOctets(w.fields[w.hardware][:0], mac[:])
	}
	for c, at := range w.columns.At {
		if at >= 0 {
			w.fields[at] = r.appendColumn(w.fields[at][:0], column(c))
		}
	}
	for _, field := range w.fields {
		dst = append(scan.AppendEscaped(dst, field), ',')
	}
	dst[len(dst)-1] = '\n'
	return dst
}

func (r *Row) appendColumn(dst []byte, c column) []byte {
	var number int64
	switch c {
	case ColAddress:
		return r.Prefix.Addr().AppendTo(dst)
	case colDUID:
		return appendOctets(dst, r.DUID)
	case colClientID:
		return appendOctets(dst, r.ClientID)
	case colSubnet:
		return append(dst, r.Subnet...)
	case colHostname:
		return append(dst, r.Hostname...)
	case colContext:
		return r.appendContext(dst)
	case colValid:
		number = int64(r.Valid)
	case colExpire:
		number = r.Expire
	case colPreferred:
		number = int64(r.Preferred)
	case colType:
		number = int64(r.Kind)
	case colIAID:
		number = int64(r.IAID)
	case colPrefixLen:
		number = int64(r.Prefix.Bits())
	case colForward, colReverse:
		if (c == colForward && r.FQDNFwd) || (c == colReverse && r.FQDNRev) {
			number = 1
		}
	}
	return strconv.AppendInt(dst, number, 10)
}

func appendOctets(dst, octets []byte) []byte {
	for i := range octets {
		if i > 0 {
			dst = append(dst, ':')
		}
		dst = hex.AppendEncode(dst, octets[i:i+1])
	}
	return dst
}

// appendContext appends the JSON for the column user_context, which has the relay data. UserContext parses this format.
func (r *Row) appendContext(dst []byte) []byte {
	if len(r.AgentInfo) > 0 {
		return append(hex.AppendEncode(append(dst, `{ "ISC": { "relay-agent-info": "0x`...), r.AgentInfo), `" } }`...)
	}
	before := `{ "ISC": { "relays": [ `
	for _, relay := range r.Relays {
		dst = strconv.AppendInt(append(append(dst, before...), `{ "hop": `...), int64(relay.Hop), 10)
		dst = relay.Link.AppendTo(append(dst, `, "link": "`...))
		if len(relay.Options) > 0 {
			dst = hex.AppendEncode(append(dst, `", "options": "0x`...), relay.Options)
		}
		dst, before = append(relay.Peer.AppendTo(append(dst, `", "peer": "`...)), `" }`...), ", "
	}
	if len(r.Relays) > 0 {
		dst = append(dst, ` ] } }`...)
	}
	return dst
}

// maxHostname is the size of the host name column in Kea's databases.
const maxHostname = 255

// SafeHostname removes from a host name the characters that are unsafe even if they are escaped in the lease file. For example, Kea writes a line
// break back into its file without an escape, and kea-admin puts the name into SQL between apostrophes. The name is also cut to maxHostname octets.
func SafeHostname(name []byte) []byte {
	isUnsafe := func(c rune) bool { return c == utf8.RuneError || !unicode.IsPrint(c) || strings.ContainsRune(`'"\`, c) }
	if name = name[:min(len(name), maxHostname)]; !bytes.ContainsFunc(name, isUnsafe) {
		return name
	}
	return bytes.Join(bytes.FieldsFunc(name, isUnsafe), nil)
}

// SetChain sets r.Relays from the chain. The options of the relays are not copied: they point into the chain's memory.
func (r *Row) SetChain(chain binding.Chain) {
	r.Relays = r.Relays[:0]
	for level := range chain.Levels {
		r.Relays = append(r.Relays, Relay{Hop: level.HopCount, Link: level.Link, Peer: level.Peer, Options: level.Options})
	}
}
