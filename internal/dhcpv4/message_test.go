package dhcpv4

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	other "github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func unhex(s string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		panic(err)
	}
	return b
}

// written is a message that was written by hand, with these contents of sname, file and options.
func written(sname, file, options string) []byte {
	field := func(s string, n int) []byte { return append(unhex(s), make([]byte, n)...)[:n] }
	return slices.Concat(unhex("02 01 06 00 01020304 0000 8000 c6336407 c0000201 c0000202 cb007101"), field("02005e005301", 16),
		field(sname, 64), field(file, 128), unhex("63825363"+options))
}

var header = Header{
	Op: BootReply, HardwareType: 1, TransactionID: 0x01020304, Flags: 0x8000, HardwareAddress: unhex("02005e005301"),
	ClientAddress: netip.MustParseAddr("198.51.100.7"), YourAddress: netip.MustParseAddr("192.0.2.1"),
	ServerAddress: netip.MustParseAddr("192.0.2.2"), RelayAddress: netip.MustParseAddr("203.0.113.1"),
}

func TestAppend(t *testing.T) {
	b := header.Append([]byte("before"), MessageLeaseActive)
	b = AppendUint32(b, OptionLeaseTime, 3600)
	b = AppendAddresses(b, OptionAssociatedIP, header.ClientAddress, header.YourAddress)
	b = AppendStatus(b, StatusNotAllowed, "no")
	b = AppendOption(b, OptionRelayAgentInfo, SubOptions(nil).Append(SubOptionRemoteID, []byte("r")).Append(SubOptionRelayPort, nil))
	b = AppendPadding(AppendEnd(b), len("before"))
	want := written("", "", "35010d 330400000e10 5c08c6336407c0000201 9703046e6f 5205020172 1300 ff")
	if want = slices.Concat([]byte("before"), want, make([]byte, 300-len(want))); !bytes.Equal(b, want) {
		t.Errorf("wrote\n%x, want\n%x", b, want)
	}
	if long := make([]byte, 301); len(AppendPadding(long, 0)) != len(long) {
		t.Error("a long message was padded")
	}
}

func TestLongOptionsAreSplit(t *testing.T) {
	for n, want := range map[int][]int{0: {0}, 255: {255}, 256: {255, 1}, 510: {255, 255}, 511: {255, 255, 1}} {
		value := bytes.Repeat([]byte("abcdefg"), 100)[:n]
		b := AppendOption(written("", "", ""), OptionClientID, value)
		var m Message
		var parts []int
		err := m.Parse(b)
		for _, v := range m.Options.All {
			parts = append(parts, len(v))
		}
		if got, ok := m.Options.Value(OptionClientID, nil); err != nil || !ok || !bytes.Equal(got, value) || !slices.Equal(parts, want) || len(b) != HeaderOctets+OptionOctets(n) {
			t.Errorf("%d octets: parts %v, want %v; error %v", n, parts, want, err)
		}
	}
	addresses := slices.Repeat([]netip.Addr{header.ClientAddress}, 400)
	for room := -1; room < 1400; room++ {
		n := AddressesIn(room)
		if fits, more := AppendAddresses(nil, 92, addresses[:n]...), AppendAddresses(nil, 92, addresses[:n+1]...); len(fits) > max(room, 0) || len(more) <= room {
			t.Fatalf("%d addresses for %d octets: they take %d, and one more %d", n, room, len(fits), len(more))
		}
	}
	if b := AppendAddresses(nil, 92, addresses[:64]...); b[1] != 252 || b[254] != 92 || b[255] != 4 {
		t.Errorf("64 addresses are not split after 63: %x", b)
	}
}

func TestParse(t *testing.T) {
	for name, tc := range map[string]struct {
		message  []byte
		err      error
		kind     MessageType
		clientID string
	}{
		"plain":                   {written("", "", "35010a 3d0101 ff"), nil, 10, "01"},
		"without an end":          {written("", "", "35010a 3d0101"), nil, 10, "01"},
		"padded, and after end":   {written("", "", "00 35010a 0000 3d0101 ff 3d09"), nil, 10, "01"},
		"sname is a name":         {written("3d0103", "3d0102", "35010a 3d0101 ff"), nil, 10, "01"},
		"file":                    {written("3d0103", "3d0102", "35010a 340101 3d0101 ff"), nil, 10, "0102"},
		"sname":                   {written("3d0103", "3d0102", "35010a 340102 3d0101 ff"), nil, 10, "0103"},
		"both, and the type last": {written("3d0103 35010e ff", "3d0102 ff", "340103 3d0101 ff"), nil, 14, "010203"},
		"no type":                 {written("", "", "ff"), nil, 0, ""},
		"two types":               {written("", "", "35010a 35010a"), nil, 0, ""},
		"overload 4":              {written("", "", "340104"), ErrOverload, 0, ""},
		"empty overload":          {written("", "", "3400"), ErrOverload, 0, ""},
		"past the end of sname":   {written("3d3f", "", "340102"), ErrOptions, 0, ""},
		"past the end of file":    {written("", "3d7f", "340101"), ErrOptions, 0, ""},
		"no length":               {written("", "", "35"), ErrOptions, 0, ""},
		"BOOTP":                   {make([]byte, 300), ErrCookie, 0, ""},
		"hlen 17":                 {append([]byte{1, 1, 17}, written("", "", "")[3:]...), ErrHardwareAddress, 0, ""},
	} {
		var m Message
		if err := m.Parse(tc.message); !errors.Is(err, tc.err) {
			t.Errorf("%s: error %v, want %v", name, err, tc.err)
		} else if id, _ := m.Options.Value(OptionClientID, nil); err == nil &&
			(m.Type != tc.kind || hex.EncodeToString(id) != tc.clientID || !bytes.Equal(m.Append(nil, 1), header.Append(nil, 1))) {
			t.Errorf("%s: %v with client-id %x and header %+v", name, m.Type, id, m.Header)
		}
	}
}

func TestEveryTruncation(t *testing.T) {
	whole := written("", "", "35010a 3d03010203 5200 ff")
	for n := range len(whole) {
		want := ErrOptions
		switch {
		case n < HeaderOctets:
			want = ErrShort
		case slices.Contains([]int{0, 3, 8, 10}, n-HeaderOctets):
			want = nil
		}
		if err := new(Message).Parse(whole[:n:n]); !errors.Is(err, want) {
			t.Errorf("%d octets: error %v, want %v", n, err, want)
		}
	}
	info := SubOptions(unhex("010161 0200 0c026263"))
	for n := range len(info) + 1 {
		if _, found := info[:n:n].First(SubOptionRelayID); info[:n:n].Valid() != slices.Contains([]int{0, 3, 5, 9}, n) || found != (n == 9) {
			t.Errorf("%d octets of sub-options: valid %t, relay-id found %t", n, info[:n].Valid(), found)
		}
	}
	frame, mark := OpenFrame(nil)
	frame = CloseFrame(append(frame, whole...), mark)
	for n := range len(frame) + 1 {
		want, special := map[int]error{0: io.EOF, len(frame): nil}[n]
		if !special {
			want = io.ErrUnexpectedEOF
		}
		if got, err := ReadFrame(bufio.NewReaderSize(bytes.NewReader(frame[:n]), MaxFrame)); !errors.Is(err, want) || err == nil && !bytes.Equal(got, whole) {
			t.Errorf("%d octets of a frame: error %v, want %v", n, err, want)
		}
	}
}

func TestStatus(t *testing.T) {
	var m Message
	for options, want := range map[string]string{"": "Success:", "9700": "UnspecFail:", "970102": "QueryTerminated:", "97020361 970162": "MalformedQuery:ab", "970109": "status 9:"} {
		err := m.Parse(written("", "", options))
		if s, text := m.Options.Status([]byte(":")); err != nil || s.String()+string(text) != want {
			t.Errorf("%s: %v%s, want %s; error %v", options, s, text, want, err)
		}
	}
	if b := AppendStatus(nil, 1, "a"+strings.Repeat("ä", 200)); b[1] != 254 || len(b) != 256 || !utf8.Valid(b[3:]) {
		t.Errorf("a long text became %q", b)
	}
}

// recorded returns the messages of real servers, and the queries that they got.
func recorded(t testing.TB) (all [][]byte) {
	for _, name := range []string{"testdata/dhcpd.txt", "testdata/kea.txt"} {
		text, err := os.ReadFile(name)
		errtest.Must(t, err)
		for line := range strings.Lines(string(text)) {
			if f := strings.Fields(line); f[0] != "#" {
				all = append(all, slices.Concat(unhex(f[1]), make([]byte, 192), unhex(f[2])))
			}
		}
	}
	return all
}

// agree compares a message with what another decoder reads. That one knows no option overload.
func agree(t *testing.T, m *Message, theirs *other.DHCPv4) {
	t.Helper()
	h := Header{
		Op: Op(theirs.OpCode), HardwareType: uint8(theirs.HWType), Flags: theirs.Flags, HardwareAddress: theirs.ClientHWAddr, TransactionID: m.TransactionID,
		ClientAddress: address(theirs.ClientIPAddr), YourAddress: address(theirs.YourIPAddr), ServerAddress: address(theirs.ServerIPAddr), RelayAddress: address(theirs.GatewayIPAddr),
	}
	if ours := m.Append(nil, 0); !bytes.Equal(ours, h.Append(nil, 0)) || [4]byte(ours[atXID:]) != theirs.TransactionID {
		t.Errorf("header %+v, but the other decoder reads %+v", m.Header, h)
	}
	for code := range 256 {
		got, has := m.Options.Value(OptionCode(code), nil)
		if want, ok := theirs.Options[uint8(code)]; (has != ok || !bytes.Equal(got, want)) && !m.Options.Has(OptionOverload) {
			t.Errorf("option %d is %x, but the other decoder reads %x", code, got, want)
		}
	}
}

func TestRealMessagesAndAnotherDecoder(t *testing.T) {
	types := map[MessageType]int{}
	for _, b := range recorded(t) {
		var m Message
		theirs, err := other.FromBytes(b)
		if err = errors.Join(err, m.Parse(b)); err != nil {
			t.Fatalf("%x: %v", b, err)
		}
		agree(t, &m, theirs)
		types[m.Type]++
	}
	if len(types) != 6 || types[0] > 0 {
		t.Errorf("message types %v, want all six", types)
	}
}

func TestNothingAllocates(t *testing.T) {
	var m Message
	b, value := make([]byte, 0, 1500), make([]byte, 0, 600)
	if n := testing.AllocsPerRun(10, func() {
		b = AppendOption(AppendUint32(header.Append(b[:0], MessageLeasequery), OptionLeaseTime, 1), OptionRelayAgentInfo, value[:300])
		b = AppendPadding(AppendEnd(AppendAddresses(b, OptionServerID, header.YourAddress)), 0)
		err := m.Parse(b)
		value, _ = m.Options.Value(OptionRelayAgentInfo, value[:0])
		if left, _ := m.Options.Uint32(OptionLeaseTime); err != nil || left != 1 || !SubOptions(value).Valid() {
			t.Fatal(err, left)
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func FuzzParse(f *testing.F) {
	for _, b := range recorded(f)[:20] {
		f.Add(b)
	}
	f.Add(written("3d0103 35010e ff", "3d0102 ff", "340103 3d0101 ff"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var m, again Message
		if m.Parse(b) != nil {
			return
		}
		if theirs, err := other.FromBytes(b); err == nil {
			agree(t, &m, theirs)
		}
		copied, codes := m.Append(nil, m.Type), []OptionCode{}
		for code := range m.Options.All {
			if v, _ := m.Options.Value(code, nil); code != OptionMessageType && code != OptionOverload && !slices.Contains(codes, code) {
				copied, codes = AppendOption(copied, code, v), append(codes, code)
				SubOptions(v).Valid()
			}
		}
		if err := again.Parse(AppendEnd(copied)); err != nil || again.Type != m.Type {
			t.Fatalf("written again, it is %v, not %v; error %v", again.Type, m.Type, err)
		}
		for _, code := range codes {
			want, _ := m.Options.Value(code, nil)
			if got, ok := again.Options.Value(code, nil); !ok || !bytes.Equal(got, want) {
				t.Errorf("written again, option %d is %x, not %x", code, got, want)
			}
		}
		m.Options.Status(nil)
	})
}
