package history

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

const logTime = "2026-11-25T13:03:07Z"

// askedFor returns the addresses that a list is answered for, without any flag.
func askedFor(text string) (asked []string) {
	l := readList(text)
	r, _ := newPairReader(l, "", "", nil) // only flags can be wrong
	for i := range l.lines {
		if p, _, err := r.read(&l.lines[i]); err == nil {
			asked = append(asked, p.Addr().String())
		}
	}
	return asked
}

func TestOneAddressIsAnswered(t *testing.T) {
	lines := map[string]string{
		"::ffff:192.0.2.1:80": "192.0.2.1", "ip=::ffff:c000:201": "192.0.2.1", "ip=192(dot)0[.]2 [.] 1": "192.0.2.1", "1.2.0.192.in-addr.arpa.": "192.0.2.1",
		"1-2-0-192.dsl.example.net[192.0.2.1]": "192.0.2.1", "ip=192.000.002.001": "192.0.2.1", "?ip%3D2001%3Adb8%3A%3A1": "2001:db8::1",
		"ip=2001:DB8:0:0:0:0:0:1:80": "2001:db8::1", "ip=2001[:]db8[::]1": "2001:db8::1", "1." + strings.Repeat("0.", 23) + "8.b.d.0.1.0.0.2.ip6.arpa": "2001:db8::1",
	}
	for _, shape := range []string{"[A]:", "unknown[A]:25", "A#4711", "A.123 > 203.0.113.x.80:", "A.domain", "rip=A,", "[client A:47110]", "[IPv6:A]", "src:A", "outside:A/4711",
		"'root'@'A'", `{"ip":"A"}`, "A: failed", "(A[A])", "http://[A]/x", "«A»", "\x1b[31mA\x1b[0m", "A%eth0", "A 02:00:5e:00:53:01 Db::login::106 :: 4.7.1"} {
		for _, a := range []string{"192.0.2.1", "2001:db8::1"} {
			lines[strings.ReplaceAll(shape, "A", a)] = a
		}
	}
	for text, want := range lines {
		if got := askedFor(logTime + " " + text); len(got) != 1 || got[0] != want {
			t.Errorf("%q asks for %q, want %s", text, got, want)
		}
	}
}

func TestUnsureAddressIsNotAnswered(t *testing.T) {
	for _, text := range []string{"1.2.0.192.dsl.example.net", "192-0-2-1.dsl.example.net 203.0.113.9", "192.0.2.256 203.0.113.9", "1.3.6.1.2.1", "192.0.2.1xx", "2001:db8::xxxx",
		"q=%201.2.3.4", "[client 2001:db8::1:4711]", "SRC=hidden DST=203.0.113.9", "192.0.2.0/25 203.0.113.9", "[::1]:80 203.0.113.9", "eth1.192.0.2.1",
		",::ffff:c000:201%2001:db8::1"} {
		if got := askedFor(logTime + " " + text); got != nil {
			t.Errorf("%q asks for %q", text, got)
		}
	}
}

func TestChoiceAmongAttachedAddresses(t *testing.T) {
	for _, tc := range []struct{ text, column, want string }{
		{"@ for ([203.0.113.9]) [192.0.2.1]:", "", "203.0.113.9 in column 3, 192.0.2.1 in column 4"},
		{"@ for ([203.0.113.9]) [192.0.2.1]:", "4", "1 right"},
		{"@ 203.0.113.9->192.0.2.1", "2", "more than one address"},
		{"@ 192.0.2.1 203.0.113.9 tcp\n@ - 203.0.113.9 tcp", "", "2 it is not clear"},
		{"@ 192.0.2.1 203.0.113.9 tcp\n@ 203.0.113.9 tcp", "", "2 it is not clear"},
		{"@ 192.0.2.1 203.0.113.9 tcp\n@ login from 192.0.2.1 failed", "", "2 right"},
		{"@ 192.0.2.1 203.0.113.9\n@ from 192.0.2.1\n@ from 192.0.2.1", "", "2 right\n3 right"},
		{"time,a,b\n@,,,192.0.2.1", "", "2 right"},
		{"time,ip,url\n@,192.0.2.1,http://203.0.113.9/", "", "2 right"},
		{"time,ip,url\n@,,http://203.0.113.9/", "", "not clear"},
		{"time,host,message\n@,203.0.113.9,from [192.0.2.1]:", "", "not clear"},
		{"time,ip,attacker\n@,203.0.113.9,192.0.2.1#53", "", "not clear"},
		{"time,dst,src\n@,203.0.113.9#53,192.0.2.1#53\n@,203.0.113.9#53,", "", "2 right\n3 \"\" is no address"},
		{"time,level,message\n@,info,from [192.0.2.1]:", "", "2 right"},
		{"Nov 25 13:03:07 user 1234567890 rip=192.0.2.1", "", "no time"},
		{"t=@ ip=192.0.2.1\n[@][main] ip=192.0.2.1\n2026-11-25 1:03:07 PM: ip=192.0.2.1", "", "1 right\n2 right\n3 right"},
	} {
		if got := readPairs(strings.ReplaceAll(tc.text, "@", logTime), tc.column, "", time.UTC); !strings.Contains(got, tc.want) || strings.Contains(got, "MISREAD") {
			t.Errorf("%q:\n%s\nwant %q", tc.text, got, tc.want)
		}
	}
}

// drawAddress returns an address in one of its spellings. Different n give different addresses.
func drawAddress(t *rapid.T, n byte) string {
	b := rapid.SliceOfN(rapid.Byte(), 2, 2).Draw(t, "octets")
	v4 := netip.AddrFrom4([4]byte{b[0], n, b[1], 2*n + 1}).String()
	v6 := netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, b[0], n, 14: b[1], 15: 1})
	return rapid.SampledFrom([]string{v4, v6.String(), v4 + ":4711", v4 + ".123", "::ffff:" + v4, strings.ReplaceAll(v4, ".", "[.]"), v6.String() + ":47110",
		strings.ToUpper(v6.StringExpanded()), fmt.Sprintf("::ffff:%02x%02x:%02x01", b[0], n, b[1]), fmt.Sprintf("1.%d.%d.%d.in-addr.arpa", b[1], n, b[0])}).Draw(t, "address")
}

// TestTwoAddressesAreNeverAnswered: whatever stands around them, until a flag or a heading chooses one.
func TestTwoAddressesAreNeverAnswered(t *testing.T) {
	marks := rapid.StringOfN(rapid.RuneFrom([]rune(":. ,[]\t!\"#$%&'()*+-/;<=>?@\\^_`{|}~«→\u00a0")), 1, 3, -1)
	word := rapid.SampledFrom([]string{"", "", "", "rip=", "unknown", "IPv6:", "src:", "face", "http://"})
	rapid.Check(t, func(t *rapid.T) {
		for range 3 {
			text := marks.Draw(t, "marks")
			for _, n := range []byte{1, 2} {
				text += word.Draw(t, "word") + drawAddress(t, n) + marks.Draw(t, "marks")
			}
			gap := rapid.SampledFrom([]string{" ", ",", ";", "\t", "|"}).Draw(t, "separator")
			for _, list := range []string{logTime + gap + text, text + gap + logTime, "time" + gap + "a" + gap + "b\n" + logTime + gap + text} {
				if got := askedFor(list); got != nil {
					t.Fatalf("%q asks for %q", list, got)
				}
			}
			chosen := logTime + " [192.0.2.1]: " + text
			if got := readPairs(chosen, "2", "", nil); !strings.ContainsAny(text, ",;|\t") && got != "1 right" {
				t.Fatalf("%q with --address-column 2: %s", chosen, got)
			}
		}
	})
}
