package archive

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // for a machine or a container without the zones

	"github.com/leasehold/leasehold/internal/typed"
)

// The errors of ParseTime. Any other error is about a text that has the form of a time, and a zone.
var (
	ErrNoTime = errors.New(`want seconds and a zone, as in 2026-11-25T14:03:07+01:00, "Wed, 25 Nov 2026 14:03:07 +0100" or "25/Nov/2026:14:03:07 +0100", ` +
		"or seconds since 1970")
	ErrNoZone = errors.New("has no zone, or only a name of one: end it with Z for UTC, or with an offset such as +02:00")
)

var (
	unixSeconds = regexp.MustCompile(`^@?\d{9,10}(\.\d+)?$`)
	// timeParts splits a time into its date, its time of day, its zone, and the year that the command date prints last.
	timeParts = regexp.MustCompile(`^(?:(?:MON|TUE|WED|THU|FRI|SAT|SUN),? )?(.*?\d)(?:T|:|,? )(\d\d?:\d\d:\d\d(?:[.,]\d+)?(?: ?[AP]M\b)?)(.*?)( \d{4})??$`)
	// zoneParts splits a zone into an offset, and a name or a comment after it.
	zoneParts = regexp.MustCompile(`^\(?(?:(?:UTC|GMT|UT) ?\(?)?([+-])(\d\d?)(?::?([0-5]\d))?\)?(?: ?\(?[A-Z][A-Z ./_]*\)?)?$`)
	utcName   = regexp.MustCompile(`^\(?(?:Z|UTC|GMT|UT)\)?(?: ?\((?:UTC|GMT)\))?$`)
	zoneName  = regexp.MustCompile(`^\(?[A-Z]+\)?(?: ?\([A-Z ]+\))?$`)
)

// dateLayouts has the dates that have one meaning. 01/02/2026 has two.
var dateLayouts = []string{"2006-01-02", "2006/01/02", "2 Jan 2006", "2/Jan/2006", "2-Jan-2006", "Jan 2 2006", "Jan 2, 2006", "2.1.2006"}

// IsSeconds reports whether ParseTime reads a text as seconds since 1970.
func IsSeconds(text string) bool { return unixSeconds.MatchString(text) }

// ParseTime reads a time in the form of RFC 3339, of a mail's Date (RFC 5322 3.3), of Apache's log or of the command date, or as seconds since 1970.
// zone is for a time that has none. If it is nil, such a time is refused: a guess could name another customer. Names such as CST or IST are no zone,
// because each stands for several.
func ParseTime(text string, zone *time.Location) (time.Time, error) {
	s := strings.Join(strings.Fields(strings.ToUpper(strings.Trim(typed.Trim(text), `[]"`))), " ")
	s = strings.TrimSpace(strings.TrimPrefix(s, "DATE:"))
	if IsSeconds(s) {
		seconds, err := strconv.ParseFloat(strings.TrimPrefix(s, "@"), 64)
		return time.UnixMilli(int64(seconds * 1000)).UTC(), err
	}
	local, name, ok := splitTime(s)
	offset, hasOffset := parseOffset(name)
	switch {
	case !ok || !hasOffset && name != "" && !zoneName.MatchString(name):
		return time.Time{}, fmt.Errorf("the time %.80q: %w", text, ErrNoTime)
	case hasOffset:
		return local.Add(-time.Duration(offset) * time.Second), nil
	case zone == nil:
		return time.Time{}, fmt.Errorf("the time %.80q %w", text, ErrNoZone)
	}
	switch found := findInZone(local, strings.Trim(name, "()"), zone); {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return time.Time{}, fmt.Errorf("the time %.80q occurs twice in %v, because summer time ends: end it with its offset", text, zone)
	case name != "":
		return time.Time{}, fmt.Errorf("the time %.80q names another zone than %v has then: end it with its offset", text, zone)
	}
	return time.Time{}, fmt.Errorf("the time %.80q does not occur in %v, because summer time begins: check the zone", text, zone)
}

// splitTime returns the date and the time of day of a text in upper case, as if they were in UTC, and the rest.
func splitTime(s string) (local time.Time, zone string, ok bool) {
	parts := timeParts.FindStringSubmatch(s)
	if parts == nil {
		return time.Time{}, "", false
	}
	for _, date := range dateLayouts {
		for _, clock := range []string{" 15:04:05", " 3:04:05PM"} {
			t, err := time.Parse(date+clock, parts[1]+parts[4]+" "+strings.ReplaceAll(parts[2], " ", ""))
			if err == nil && t.Year() > 1970 { // 1970 or earlier is a program's zero value, not a real time
				return t, strings.TrimSpace(parts[3]), true
			}
		}
	}
	return time.Time{}, "", false
}

// parseOffset returns the seconds east of UTC of a zone in upper case, if that is UTC or has an offset.
func parseOffset(zone string) (seconds int, ok bool) {
	if offset, comment, ok := strings.Cut(zone, " ("); ok && offset != "" && strings.HasPrefix(offset, strings.TrimSuffix(comment, ")")) { // as in -0300 (-03)
		zone = offset
	}
	parts := zoneParts.FindStringSubmatch(zone)
	if parts == nil {
		return 0, utcName.MatchString(zone)
	}
	hours, _ := strconv.Atoi(parts[2]) // the pattern has only digits
	minutes, _ := strconv.Atoi(parts[3])
	if seconds = 3600*hours + 60*minutes; parts[1] == "-" {
		seconds = -seconds
	}
	return seconds, hours <= 14
}

// findInZone returns the instants at which the clocks of a zone show the date and the time of local. If name is not empty, the zone must have that
// name then, such as CEST.
func findInZone(local time.Time, name string, zone *time.Location) (found []time.Time) {
	for _, near := range []time.Time{local.Add(-day), local.Add(day)} {
		_, offset := near.In(zone).Zone()
		t := local.Add(-time.Duration(offset) * time.Second)
		if nameThen, offsetThen := t.In(zone).Zone(); offsetThen == offset && (name == "" || name == nameThen) && !slices.ContainsFunc(found, t.Equal) {
			found = append(found, t)
		}
	}
	return found
}

// ParseZone reads UTC, an offset such as +02:00, or the name of a place such as Europe/Berlin.
func ParseZone(text string) (*time.Location, error) {
	text = typed.Trim(text)
	if offset, ok := parseOffset(strings.ToUpper(text)); ok {
		return time.FixedZone(text, offset), nil
	}
	zone, err := time.LoadLocation(text)
	if err != nil || !strings.Contains(text, "/") || strings.ContainsAny(text, "0123456789") { // Etc/GMT+2 is west of Greenwich
		return nil, fmt.Errorf("the zone %.80q: want UTC, an offset such as +02:00, or a place such as Europe/Berlin", text)
	}
	return zone, nil
}
