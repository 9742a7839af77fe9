package history

import (
	"errors"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/searchtext"
)

// value is an address or a time in a line.
type value struct {
	column, width int // the first cell, from 0, and how many there are
	text          string
}

func (v value) covers(column int) bool { return v.column <= column && column < v.column+v.width }

func parseAddressCell(cell string) (p netip.Prefix, ok bool) {
	if !strings.ContainsAny(cell, ".:") || strings.Contains(cell, "%") { // any text after % would pass as the name of an interface
		return p, false
	}
	p, err := searchtext.ParseAddress(cell)
	return p, err == nil
}

// findAddresses returns the cells that are an address and nothing else. Networks count only if there is no address: lists add them as information.
func findAddresses(cells []string) []value {
	var addresses, networks []value
	for i, cell := range cells {
		if p, ok := parseAddressCell(cell); ok && p.IsSingleIP() {
			addresses = append(addresses, value{i, 1, cell})
		} else if ok {
			networks = append(networks, value{i, 1, cell})
		}
	}
	if addresses == nil {
		return networks
	}
	return addresses
}

var (
	timeOfDay = regexp.MustCompile(`\d:\d\d`)
	clock     = regexp.MustCompile(`(?:^|[ T]|\d{4}:)\d\d?:\d\d:\d\d(?:$|[^:\d]|: )`)
	// aroundTime matches what logs attach to a time, as in t=TIME, <W>TIME, [TIME][main] and TIME:.
	aroundTime = regexp.MustCompile(`^(?:\w+=|<\w+>)|\]\S+$|[:.]$`)
	// afterUTC matches the beginning of an offset that has a space before it, as in UTC +2.
	afterUTC    = regexp.MustCompile(`^[(\[]?(?:UTC|GMT) \(?(?:[+−–] ?\d|-\d|- \d\d?\b(?:$|[^.]))`)
	dateAndTime = regexp.MustCompile(`^[\d./-]+[ T]\d\d?:\d\d`)
	// timeSuffix matches a cell that goes on with the time before it: a fraction, AM or PM, or a zone. To miss one would change the time.
	timeSuffix = regexp.MustCompile(`^[(\[]?(?:[AaPp][Mm]|Z|UTC?|GMT|[A-Z]{2,4}T|MSK|WIB|(?:\d*Z)|(?:UTC|GMT)?\d*[+-]\d\d:?\d\d|(?:UTC|GMT)[+-]\d\d?(?::\d\d)?|[+-]\d\d)[)\]]?$`)
	fraction   = regexp.MustCompile(`(:\d\d) (\d+[Z+-])`)                                             // its comma was taken for a separator
	logWord    = regexp.MustCompile(`^\[?(?:GET|PUT|POST|ALERT|CRIT|AUDIT|INPUT|OUT|START|HOST)\]?$`) // it looks like a zone
	year       = regexp.MustCompile(`^\d{4}\]?$`)
)

// findTimes returns the times of a line. The date, the time of day and the zone may have cells of their own. Numbers count only if there is no other
// time: a ticket may look like seconds since 1970. heading may be nil.
func findTimes(cells, heading []string) []value {
	const mostBefore = 4 // Wed, 25 Nov 2026
	var times, numbers []value
	whole := cells
	cells = make([]string, len(whole))
	for i, cell := range whole {
		cells[i] = aroundTime.ReplaceAllString(cell, "")
	}
	afterClock := false // a log's own time may lack the year, and a number in its message must not take its place
	for i, cell := range cells {
		if archive.IsSeconds(whole[i]) && !afterClock {
			numbers = append(numbers, value{i, 1, cell})
		}
		if !timeOfDay.MatchString(cell) {
			continue
		}
		afterClock = afterClock || heading == nil && clock.MatchString(cell)
		end := i + 1
		for end < len(cells) && (continuesTime(cells, end) || end < len(heading) && isZoneName(heading[end])) {
			end++
		}
		if v, ok := joinTime(cells, max(0, i-mostBefore), i, end); ok {
			times = append(times, v)
		} else if _, isAddress := parseAddressCell(cell); !isAddress && dateAndTime.MatchString(cell) { // no number may take the place of a wrong time
			times = append(times, value{i, end - i, strings.Join(cells[i:end], " ")})
		}
	}
	if times == nil {
		return numbers
	}
	return times
}

// continuesTime reports whether cell i belongs to the time before it.
func continuesTime(cells []string, i int) bool {
	return timeSuffix.MatchString(cells[i]) && !logWord.MatchString(cells[i]) || afterUTC.MatchString(strings.Join(cells[i-1:min(i+2, len(cells))], " "))
}

// joinTime returns the fewest cells that are a time. They begin between first and last, and end before end, or with a year after it.
func joinTime(cells []string, first, last, end int) (value, bool) {
	ends := []int{end}
	if end < len(cells) && year.MatchString(cells[end]) {
		ends = append(ends, end+1)
	}
	for _, end := range ends {
		for i := last; i >= first; i-- {
			text := fraction.ReplaceAllString(strings.Join(cells[i:end], " "), "$1,$2")
			if _, err := archive.ParseTime(text, nil); !errors.Is(err, archive.ErrNoTime) {
				return value{i, end - i, text}, true
			}
		}
	}
	return value{}, false
}

var wordBreak = regexp.MustCompile(`[^a-z0-9]+`)

// hasWord reports whether the name of a column has one of the words. It also finds them in srcip and SourceIP.
func hasWord(name string, words ...string) bool {
	return slices.ContainsFunc(wordBreak.Split(strings.ToLower(name), -1), func(w string) bool {
		for _, suffix := range []string{"", "ip", "addr", "address", "ipaddress"} {
			if stem, ok := strings.CutSuffix(w, suffix); ok && slices.Contains(words, stem) {
				return true
			}
		}
		return false
	})
}

func isZoneName(name string) bool { return hasWord(name, "tz", "timezone", "zone") }

// isOtherParty reports whether a column has the address of a victim, a server, or whoever has reported.
func isOtherParty(name string) bool {
	return hasWord(name, "dst", "dest", "destination", "target", "victim", "cc", "c2", "sensor", "server", "sinkhole", "honeypot", "reporter", "local")
}

func isSource(name string) bool {
	return hasWord(name, "src", "source", "attacker", "offender") && !isOtherParty(name)
}

func isPlainAddress(name string) bool {
	return slices.Contains([]string{"ip", "ipv4", "ipv6", "address", "addr", "ipaddress"}, wordBreak.ReplaceAllString(strings.ToLower(name), ""))
}

func isAddressName(name string) bool {
	return isSource(name) || isPlainAddress(name) || isOtherParty(name)
}

func isEventTime(name string) bool {
	return slices.Contains([]string{"timestamp", "time", "datetime", "timesource", "eventtime"}, wordBreak.ReplaceAllString(strings.ToLower(name), ""))
}
