package history

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/archive"
)

// choice says in which column of a list the address, or the time, is. A column is never chosen by its position: one address may be the victim's.
type choice struct {
	what   string // address or time
	column int    // from 0; -1: wherever the line has one
	doubt  error  // why a line with further cells cannot be read
	byFlag bool
	words  bool // the list has no separator: it is a log, or a table with spaces
	// shapes limits the doubt among words to lines that look like most others, but lack a value. It has the column of the remaining value, and
	// the number of cells.
	shapes map[[2]int]bool
}

// noteShapes takes a line of n cells with several values. A missing value may leave a dash, or no word.
func (c *choice) noteShapes(values []value, n int) {
	for i, v := range values {
		c.shapes[[2]int{v.column, n}], c.shapes[[2]int{v.column - min(i, 1), n - 1}] = true, true
	}
}

// doubts reports whether the list's other lines make the values of this line unclear.
func (c *choice) doubts(cells []string, values []value) bool {
	return c.doubt != nil && (!c.words || len(values) == 1 && c.shapes[[2]int{values[0].column, len(cells)}])
}

func differ(values []value) bool {
	return slices.ContainsFunc(values, func(v value) bool { return v.text != values[0].text })
}

func (c *choice) flag() string { return "--" + c.what + "-column" }

// nameColumn returns the name of a column in the heading, or else its number.
func (l *list) nameColumn(i int) string {
	if i < len(l.heading) && l.heading[i] != "" {
		return l.heading[i]
	}
	return strconv.Itoa(i + 1)
}

// choose finds the column of the address or of the time. given is the value of its flag, and find returns such values of a line. byName picks one of
// the names of the columns that have them, or returns -1.
func (l *list) choose(what, given string, find func(*line) []value, byName func([]string) int) (choice, error) {
	c := choice{what: what, column: -1, byFlag: given != "", words: l.separator == 0, shapes: map[[2]int]bool{}}
	if given != "" {
		c.column = slices.IndexFunc(l.heading, func(name string) bool { return strings.EqualFold(name, given) })
		if n, err := strconv.Atoi(given); c.column < 0 && err == nil && n > 0 {
			c.column = n - 1
		} else if c.column < 0 {
			return c, fmt.Errorf("%s: there is no column %q: give its number, or a name of the heading %.300q", c.flag(), given, strings.Join(l.heading, ", "))
		}
		return c, nil
	}
	var columns []int
	several := 0 // lines with more than one value
	for i := range l.lines {
		if l.lines[i].otherHeading != 0 {
			continue
		}
		values := find(&l.lines[i])
		if differ(values) {
			several++
			c.noteShapes(values, len(l.lines[i].cells))
		}
		for _, v := range values {
			if !slices.Contains(columns, v.column) {
				columns = append(columns, v.column)
			}
		}
	}
	slices.Sort(columns)
	var names []string
	for _, i := range columns {
		names = append(names, l.nameColumn(i))
	}
	if countFilled(l.heading) <= 2 && several == 0 || l.separator == 0 && 2*several < len(l.lines) || len(columns) == 0 {
		return c, nil
	}
	if i := byName(names); i >= 0 && l.heading != nil {
		c.column = columns[i]
	} else {
		c.doubt = fmt.Errorf("it is not clear which column has the %s to ask for (found: %.300s): name it with %s", what, strings.Join(names, ", "), c.flag())
	}
	return c, nil
}

// findOnly returns the index of the only name that fits, or -1.
func findOnly(names []string, fits func(string) bool) int {
	if i := slices.IndexFunc(names, fits); i >= 0 && !slices.ContainsFunc(names[i+1:], fits) {
		return i
	}
	return -1
}

// pickAddress picks the column of the source. If there is none, it picks the only one that is not of another party.
func pickAddress(names []string) int {
	if i := findOnly(names, isSource); i >= 0 && !slices.ContainsFunc(names, isPlainAddress) {
		return i
	}
	return findOnly(names, func(name string) bool { return !isOtherParty(name) })
}

func pickTime(names []string) int {
	if len(names) == 1 {
		return 0
	}
	return findOnly(names, isEventTime)
}

// pairReader takes the address and the time from the lines of a list.
type pairReader struct {
	list          *list
	address, time choice
	zone          *time.Location // nil: none
	free          bool           // each line may have its own order and separator
	listZones     []statedZone
	headingZones  [][]statedZone // by column
}

func newPairReader(l *list, addressColumn, timeColumn string, zone *time.Location) (*pairReader, error) {
	r := &pairReader{list: l, zone: zone, free: countFilled(l.heading) <= 2 && addressColumn+timeColumn == ""}
	var errAddress, errTime error
	r.address, errAddress = l.choose("address", addressColumn, l.findAddressColumns, pickAddress)
	r.time, errTime = l.choose("time", timeColumn, func(x *line) []value { return findTimes(x.cells, l.heading) }, pickTime)
	if zone != nil {
		r.listZones = l.findListZones()
		for _, name := range l.heading {
			if zoneColumn.MatchString(name) && !strings.ContainsAny(name, "([") { // utc_offset does not say UTC
				name = ""
			}
			r.headingZones = append(r.headingZones, findZonesAbove(name+", time "+name, "the heading"))
		}
	}
	return r, cmp.Or(errAddress, errTime)
}

// findAddressColumns returns the cells that are an address, and those that contain one and have a name such as src_ip.
func (l *list) findAddressColumns(x *line) []value {
	values := findAddresses(x.cells)
	for i, cell := range x.cells[:min(len(x.cells), len(l.heading))] {
		if _, plain := parseAddressCell(cell); !plain && scanAddresses(cell) != nil && isAddressName(l.heading[i]) {
			values = append(values, value{i, 1, cell})
		}
	}
	return values
}

// read returns the address and the time of a line.
func (r *pairReader) read(x *line) (p netip.Prefix, at time.Time, err error) {
	if x.otherHeading != 0 {
		return p, at, fmt.Errorf("a list with other columns begins at line %d: put it into a file of its own", x.otherHeading)
	}
	cells := x.cells
	addresses, times := findAddresses(cells), findTimes(cells, r.list.heading)
	if r.free && (addresses == nil && len(cells) != len(r.list.heading) || times == nil) { // a line with another separator
		cells = splitWords(x.text)
		addresses, times = findAddresses(cells), findTimes(cells, nil)
	}
	alone := r.free && len(addresses) == 1 && len(times) == 1 && countFilled(cells) <= 1+times[0].width
	if r.address.doubts(cells, addresses) && !alone {
		return p, at, r.address.doubt
	}
	if p, err = r.readAddress(x); err != nil {
		return p, at, err
	}
	if r.time.doubts(cells, times) && !alone {
		return p, at, r.time.doubt
	}
	at, err = r.readTime(cells, times)
	return p, at, err
}

// readAddress returns the address that a flag or the heading has chosen, or else the only one of the line.
func (r *pairReader) readAddress(x *line) (netip.Prefix, error) {
	text, heading := x.text, r.list.heading
	if c := r.address.column; c >= len(x.cells) {
		return netip.Prefix{}, fmt.Errorf("the line has no column %d, for the address", c+1)
	} else if c >= 0 {
		p, plain := parseAddressCell(x.cells[c])
		if plain && (r.address.byFlag || isAddressName(r.list.nameColumn(c))) {
			return p, nil
		}
		all := scanAddresses(x.cells[c])
		switch p, ok := onlyAddress(all); {
		case !ok && len(all) > 1:
			return p, fmt.Errorf("%.80q has more than one address: put the right one into a column of its own", x.cells[c])
		case !ok:
			return p, fmt.Errorf("%.80q is no address to ask for", x.cells[c])
		case r.address.byFlag:
			return p, nil
		}
		text = "" // the heading only says which columns do not count
		for i, cell := range x.cells {
			if i >= len(heading) || !isOtherParty(heading[i]) {
				text += cell + "\t"
			}
		}
	}
	all := scanAddresses(text)
	p, ok := onlyAddress(all)
	elsewhere := r.address.column < 0 && countFilled(heading) > 2 && slices.ContainsFunc(heading, isAddressName) // its own column is empty
	switch {
	case ok && !elsewhere:
		return p, nil
	case len(all) == 0, len(all) == 1 && !all[0].prefix.IsValid():
		return p, errors.New("the line has no address")
	case len(all) == 1 && !ok:
		return p, fmt.Errorf("it is not clear whether %.80s is the address to ask for: put the address into a column of its own", all[0].text)
	}
	return p, fmt.Errorf("it is not clear which address to ask for (found: %.300s): name its column with --address-column", r.list.describeMentions(x))
}

// readTime returns the time that a flag or the heading has chosen, or else the only one of the line.
func (r *pairReader) readTime(cells []string, times []value) (at time.Time, err error) {
	var chosen value
	c := r.time.column
	switch i := slices.IndexFunc(times, func(v value) bool { return v.covers(c) }); {
	case i >= 0:
		chosen = times[i]
	case c >= len(cells):
		return at, fmt.Errorf("the line has no column %d, for the time", c+1)
	case c >= 0:
		chosen = value{c, 1, cells[c]} // parseTime says what is wrong with it
	case differ(times):
		return at, errors.New("the line has more than one time: name its column with --time-column")
	case times == nil:
		return at, fmt.Errorf("the line has no time with a whole date: %w", archive.ErrNoTime)
	default:
		chosen = times[0]
	}
	if at, err = archive.ParseTime(chosen.text, nil); err == nil { // it has a zone of its own
		return at, nil
	}
	if at, err = parseTime(chosen.text, r.zone); err != nil {
		return at, err
	}
	return at, checkZones(append(r.findLineZones(cells, times, chosen), r.listZones...), at.In(r.zone))
}

// parseTime is archive.ParseTime with advice for the command line.
func parseTime(text string, zone *time.Location) (time.Time, error) {
	t, err := archive.ParseTime(text, zone)
	if errors.Is(err, archive.ErrNoZone) {
		err = fmt.Errorf("%w; or name the zone with --zone, such as --zone UTC", err)
	}
	return t, err
}
