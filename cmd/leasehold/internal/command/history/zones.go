package history

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
)

// statedZone is a zone that a list states apart from its times. It only checks --zone, and never takes its place: it may be about something else.
type statedZone struct {
	text  string
	where string
	zone  *time.Location // nil: it is only a name
}

var errOtherZone = errors.New("give that zone with --zone, as a place such as Europe/Berlin if it is a name; or remove it, if it is not about these times")

const (
	zoneNames = `UTC|GMT|ZULU|[CE]ES?T|MES?Z|MEST|MS[KD]|[ECMPAN][SD]T|A[ECWK][SD]T|NZ[SD]T|[BGHIJK]ST|IDT|SAST|WIB|WITA|HKT|SGT|PHT|PKT|BRT|TRT|IRST|MYT|NPT|CLS?T`
	// wordNames are zones that are also words, or codes of countries.
	wordNames = `[ECMP]T|WES?T|MET|[CEW]AT|ART|COT|PET|VET|ICT|WIT`
	regions   = `Africa|America|Antarctica|Asia|Atlantic|Australia|Europe|Indian|Pacific|US|Canada|Etc`
)

var (
	// Each of these has the zone in one of its groups.
	statedOffset = regexp.MustCompile(`(?i)((?:UTC|GMT) ?[+-] ?\d+(?:[:.]\d+)?)|(?:^|[\s(\[="',;|]|[a-z]:|time|stamp)([+-](?:[01]\d:?|\d:)(?:00|30|45))\b|` +
		`(?:(?:time|stamp) ?[(\[]|(?:zone|tz|utc offset)[ :=(\["]+)([+-]\d\d?) ?h?(?:$|[ )\]"])|(\d+ hours? (?:ahead of|behind|east of|west of))`)
	statedPlace = regexp.MustCompile(`(?:\b|_)((?:` + regions + `)(?:/[A-Z][\w+-]+)+)`)
	statedName  = regexp.MustCompile(`(?i)(?:times?|stamps?|date|zeit|\btz|zone)(?: are| is)?(?: in)?[ :=(\["-]*((?:` + zoneNames + `)(?:/[a-z]{3,4})?)(?:$|[^\w-])|` +
		`\b(` + zoneNames + `) ?(?:time|date)`)
	longName  = regexp.MustCompile(`(?i)\b((?:(?:eastern|central|western|pacific|mountain|atlantic|european|australian) )+(?:(?:standard|daylight|summer) )?time|\w+ (?:standard|daylight|summer|mean) time)\b`)
	nameInLog = regexp.MustCompile(`\b(` + zoneNames + `)\b|(?i)(?:[(\[]|time \d+ )(` + zoneNames + `)(?:$|[ )\]])`)
	nameAbove = regexp.MustCompile(`\b((?:` + zoneNames + `|` + wordNames + `)(?:/[A-Z]{2,3}[TZ])?)\b|(?i:time|stamp)s? ?[(\[](Z|[A-Z]{2,4}T|Eastern|Central|Mountain|Pacific)[)\]]`)
	cityTime  = regexp.MustCompile(`((?:[A-Z][a-z]+ )?[A-Z][a-z]+) (?i:(?:local )?time)|(?i:time|stamp|zone)s?(?: in)?[ :(\[]+([A-Z][a-z]+(?: [A-Z][a-z]+)?)`)
	zoneLabel = regexp.MustCompile(`(?i)\b(?:time[ _-]?zone|tz|zeitzone|(?:utc|gmt|tz)[ _]?offset)"?(?: ?[:=]| is )[ "]*([+-]?\w[\w/:]*)`)

	zoneColumn = regexp.MustCompile(`(?i)time.?zone|zeitzone|(?:^|[^a-z])tz|(?:utc|gmt|time).?off`)
	aboutTimes = regexp.MustCompile(`(?i)\btime(?:stamp)?s\b|time ?zone`)
	minusSign  = regexp.MustCompile(`[−–]`)
)

// findGroups returns for each match of a pattern its first group that is not empty.
func findGroups(pattern *regexp.Regexp, text string) (found []string) {
	for _, m := range pattern.FindAllStringSubmatch(text, -1) {
		found = append(found, cmp.Or(m[1:]...))
	}
	return found
}

// findZones returns the zones that a text states. names has patterns for names that count even without a word such as "time" beside them.
func findZones(text, where string, names ...*regexp.Regexp) (found []statedZone) {
	add := func(texts []string) {
		for _, s := range texts {
			zone, _ := archive.ParseZone(strings.ReplaceAll(s, " ", "")) // else it is a name
			found = append(found, statedZone{s, where, zone})
		}
	}
	text = minusSign.ReplaceAllString(text, "-")
	words := strings.ReplaceAll(text, "_", " ")
	add(findGroups(statedOffset, words))
	add(findGroups(statedPlace, text))
	if found != nil { // it explains the name, as in "CET (UTC+1)"
		return found
	}
	for _, pattern := range append(names, statedName, longName) {
		add(findGroups(pattern, words))
	}
	if found == nil {
		add(findGroups(zoneLabel, text))
	}
	return found
}

// findZonesAbove returns the zones that a title, a comment or the name of a column states.
func findZonesAbove(text, where string) (found []statedZone) {
	for _, city := range findGroups(cityTime, text) {
		for region := range strings.SplitSeq(regions, "|") {
			if zone, err := archive.ParseZone(region + "/" + strings.ReplaceAll(city, " ", "_")); err == nil && region != "US" && region != "Canada" {
				found, text = append(found, statedZone{city, where, zone}), strings.ReplaceAll(text, city, "")
				break
			}
		}
	}
	return append(found, findZones(text, where, nameAbove)...)
}

// agrees reports whether the stated zone is that of t.
func (s statedZone) agrees(t time.Time) bool {
	name, offset := t.Zone()
	if s.zone != nil {
		_, stated := t.In(s.zone).Zone()
		return stated == offset
	}
	stated := strings.ToUpper(s.text)
	if words := strings.Fields(stated); len(words) > 1 { // Pacific Standard Time is PST
		stated = ""
		for _, w := range words {
			stated += w[:1]
		}
	}
	return slices.ContainsFunc(strings.Split(stated, "/"), func(n string) bool {
		switch n {
		case "0", "GMT", "UTC", "ZULU":
			return offset == 0
		case "ET", "CT", "MT", "PT", "EASTERN", "CENTRAL", "MOUNTAIN", "PACIFIC":
			return name == n[:1]+"ST" || name == n[:1]+"DT"
		case "MEZ", "MET":
			return name == "CET"
		case "MESZ", "MEST":
			return name == "CEST"
		}
		return n == name
	})
}

// findListZones returns the zones that are stated for the whole list: in titles, in comments, and in remarks between or below its lines.
func (l *list) findListZones() (found []statedZone) {
	notes := slices.Clone(l.notes)
	for _, x := range l.lines {
		if !clock.MatchString(x.text) && scanAddresses(x.text) == nil ||
			aboutTimes.MatchString(x.text) && (scanAddresses(x.text) == nil || findTimes(splitWords(x.text), nil) == nil) {
			notes = append(notes, x)
		}
	}
	seen := map[string]bool{}
	for _, x := range notes {
		for _, s := range findZonesAbove(x.text, fmt.Sprint("line ", x.number)) {
			if !seen[s.text] {
				seen[s.text], found = true, append(found, s)
			}
		}
	}
	return found
}

// findLineZones returns the zones that a line, or the heading, states for its time. The zones of the line's other times do not count.
func (r *pairReader) findLineZones(cells []string, times []value, chosen value) (found []statedZone) {
	const where = "the line"
	heading, rest := r.list.heading, slices.Clone(cells)
	for i, cell := range cells {
		if !chosen.covers(i) && slices.ContainsFunc(times, func(v value) bool { return v.covers(i) }) {
			rest[i] = ""
			continue
		}
		if len(cell) > len("-05:00") && strings.Trim(cell, digits+".:/- ") == "" {
			rest[i] = "0" // searching addresses and times for zones is slow
		}
		switch {
		case i >= len(heading):
		case chosen.covers(i):
			found = append(found, r.headingZones[i]...)
		case zoneColumn.MatchString(heading[i]):
			found = append(found, findZones("tz="+cell, where, nameAbove)...)
		case hasWord(heading[i], "zone", "offset"): // it may be that of a firewall, or of a fragment
			found = append(found, findZones("zone "+cell, where, nameAbove)...)
		}
	}
	rest[chosen.column+chosen.width-1] += " time" // so a name right after it counts, in any letters
	if heading != nil {                           // in a table, EST may be a country and HKT a provider
		return append(found, findZones(strings.Join(rest, " "), where)...)
	}
	return append(found, findZones(strings.Join(rest, " "), where, nameInLog)...)
}

// checkZones returns an error if the list states another zone than that of at, which is from --zone.
func checkZones(stated []statedZone, at time.Time) error {
	for _, s := range stated {
		if !s.agrees(at) {
			return fmt.Errorf("%s states the zone %.80q, but --zone is %v: %w", s.where, s.text, at.Location(), errOtherZone)
		}
	}
	return nil
}
