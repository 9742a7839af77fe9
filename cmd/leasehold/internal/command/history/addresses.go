package history

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/searchtext"
)

// mention is a place in a text that is an address, or may be one.
type mention struct {
	text   string
	prefix netip.Prefix // not valid if the address is damaged, or its ends are not clear
	// unsure marks what is never asked for, but makes any other address unclear. A host name, for example, has the octets in either order.
	unsure bool
}

// The patterns are for a text in lower case.
var (
	hiddenDot   = regexp.MustCompile(` ?[\[({](?:\.|dot)[\])}] ?| dot |\\\.|%2e`)
	hiddenColon = regexp.MustCompile(`\[(::?)\]`)
	escapedMark = regexp.MustCompile(`%(?:2f|3d|5b|5d)`)
	// browserVersion is in most lines of a web server's log, as Chrome/140.0.0.0.
	browserVersion = regexp.MustCompile(`\b(?:chrome|chromium|headlesschrome|edga?|opr)/[\d.]+`)
	reverseName    = regexp.MustCompile(`(?:\d+\.){4}in-addr\.arpa|(?:[\da-f]\.){32}ip6\.arpa`)

	dottedRun   = regexp.MustCompile(`(?:\d+\.)+\d{1,3}\.\d{1,3}(?:\.\d+)+`)
	dashedName  = regexp.MustCompile(`(\d{1,3}(?:-\d{1,3}){3})(?:-?[a-z][\w-]*)?\.[a-z][\w-]*\.[a-z]`)
	domain      = regexp.MustCompile(`^[.-][a-z][\w-]*\.[a-z]`) // a single word may be the name of a port, as tcpdump prints it
	colonRun    = regexp.MustCompile(`[\da-f]*:[\da-f]*:[\da-f:]*`)
	usualIPv6   = regexp.MustCompile(`(?:[23][\da-f]|f[cde])[\da-f]{2}:[\da-f]{0,4}:`) // how global, unique local and link-local addresses begin
	port        = regexp.MustCompile(`([^:]):\d{1,5}$`)
	length      = regexp.MustCompile(`^/\d+`)
	restOfIPv4  = regexp.MustCompile(`^\.\d+\.\d`)
	escapeStart = regexp.MustCompile(`(?:%|\\[xu])$`) // the first digits may belong to it
	victimLabel = regexp.MustCompile(`\b(?:dst|dest|destination|victim|lip)_?(?:ip|addr)?"?[=:][ "\[]*(?:::ffff:)?$`)
)

// scanAddresses returns all addresses of a text, whatever stands around them. To miss one is worse than to see one too many: the line's other
// address would be asked for.
func scanAddresses(text string) []mention {
	if p, ok := parseAddressCell(text); ok && (p.Addr().Is4() || !strings.Contains(text, ".")) {
		return []mention{{text: strings.Trim(text, "([])"), prefix: p}}
	}
	if !strings.ContainsAny(text, digits) {
		return nil
	}
	s := reveal(text)
	return append(scanIPv4(s), scanIPv6(s)...)
}

const digits = "0123456789"

// reveal returns a text in lower case, with defanged, escaped and reversed addresses in their usual form.
func reveal(text string) string {
	s := strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Cf, r) { // not visible
			return -1
		}
		return unicode.ToLower(r)
	}, text)
	s = hiddenColon.ReplaceAllString(hiddenDot.ReplaceAllString(s, "."), "$1")
	s = escapedMark.ReplaceAllString(strings.ReplaceAll(s, "%3a", ":"), " ")
	return reverseName.ReplaceAllStringFunc(browserVersion.ReplaceAllString(s, " "), func(name string) string {
		labels := strings.Split(name, ".")
		slices.Reverse(labels)
		if labels[1] == "in-addr" {
			return " " + strings.Join(labels[2:], ".") + " "
		}
		var groups []string
		for group := range slices.Chunk(labels[2:], 4) {
			groups = append(groups, strings.Join(group, ""))
		}
		return " " + strings.Join(groups, ":") + " "
	})
}

// newMention reads an address that stands between two texts.
func newMention(before, address, after string, unsure bool) mention {
	const longestLabel = 40
	before = before[max(0, len(before)-longestLabel):]
	p, err := searchtext.ParseAddress(address + length.FindString(after))
	if err != nil { // it was a port
		p, err = searchtext.ParseAddress(address)
	}
	return mention{address, p, unsure || err != nil || escapeStart.MatchString(before) || victimLabel.MatchString(before)}
}

func endsWithLetter(s string) bool   { return s != "" && beginsWithLetter(s[len(s)-1:]) }
func beginsWithLetter(s string) bool { return s != "" && 'a' <= s[0] && s[0] <= 'z' }

func scanIPv4(s string) (found []mention) {
	for _, at := range dottedRun.FindAllStringIndex(s, -1) {
		before, run, after := s[:at[0]], s[at[0]:at[1]], s[at[1]:]
		if strings.Count(run, ".") == 4 && !endsWithLetter(before) { // with a port, as tcpdump prints it
			run = run[:strings.LastIndex(run, ".")]
		}
		masked := strings.HasPrefix(after, "x") // as in 192.0.2.1xx
		found = append(found, newMention(before, run, after, masked || domain.MatchString(after)))
	}
	for _, name := range dashedName.FindAllStringSubmatch(s, -1) {
		if p, ok := parseAddressCell(strings.ReplaceAll(name[1], "-", ".")); ok {
			found = append(found, mention{name[1], p, true})
		}
	}
	return found
}

func scanIPv6(s string) (found []mention) {
	for _, at := range colonRun.FindAllStringIndex(s, -1) {
		start, after := at[0], s[at[1]:]
		run := s[start:at[1]]
		usual := usualIPv6.FindStringIndex(run)
		switch short, mapped := strings.Contains(run, "::"), strings.Count(run, "ffff:"); {
		case !short && strings.Count(run, ":") < 7, !strings.ContainsAny(run, digits): // a time, a MAC address, or punctuation
			continue
		case usual != nil:
			if strings.Count(strings.TrimRight(run[:usual[0]], ":"), ":") < 2 { // the end of a label, as in IPv6:2001:db8::1
				start += usual[0]
			}
		case restOfIPv4.MatchString(after) && (mapped == 0 || mapped == 1 && strings.HasSuffix(strings.TrimRight(run, digits), "ffff:")): // scanIPv4 has it
			continue
		case endsWithLetter(s[:start]) && strings.Contains(run, ":::"): // as in ip:::1
			start += strings.Index(run, ":::") + 1
		case mapped == 0 && (endsWithLetter(s[:start]) || beginsWithLetter(after) || !short && !strings.HasPrefix(run, "0:")): // a name in a program, or an id
			continue
		}
		before, address := s[:start], s[start:at[1]]
		if strings.HasSuffix(address, ":::") || !strings.HasSuffix(address, "::") {
			address = strings.TrimSuffix(address, ":")
		}
		unsure := beginsWithLetter(after)
		if _, ok := parseAddressCell(address); !ok {
			address = port.ReplaceAllString(address, "$1")
		} else if strings.HasSuffix(before, "[client ") && strings.Contains(address, "::") && port.MatchString(address) {
			unsure = true // Apache 2.4 adds the port without brackets, and 2.2 adds none
		}
		found = append(found, newMention(before, address, after, unsure))
	}
	return found
}

// repeats reports whether m says nothing else than p: it is p, a host name of p, or a network around p.
func (m mention) repeats(p netip.Prefix) bool {
	octets := m.prefix.Addr().AsSlice()
	slices.Reverse(octets)
	reversed, _ := netip.AddrFromSlice(octets)
	return m.prefix.Contains(p.Addr()) && m.prefix.Bits() <= p.Bits() || m.unsure && reversed == p.Addr()
}

// onlyAddress returns the address that all mentions are about, if there is one.
func onlyAddress(all []mention) (p netip.Prefix, ok bool) {
	for _, m := range all {
		if !m.unsure && m.prefix.Bits() > p.Bits() {
			p = m.prefix
		}
	}
	return p, p.IsValid() && !slices.ContainsFunc(all, func(m mention) bool { return !m.repeats(p) })
}

// describeMentions lists the addresses of a line, with the columns by which a flag can choose one.
func (l *list) describeMentions(x *line) string {
	var all []string
	for i, cell := range x.cells {
		for _, m := range scanAddresses(cell) {
			all = append(all, fmt.Sprintf("%s in column %s", m.text, l.nameColumn(i)))
		}
	}
	return strings.Join(all, ", ")
}
