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
	c := choice{what: what, column: -1}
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
	several := false // in one line
	for i := range l.lines {
		if l.lines[i].otherHeading != 0 {
			continue
		}
		values := find(&l.lines[i])
		for _, v := range values {
			if several = several || v.text != values[0].text; !slices.Contains(columns, v.column) {
				columns = append(columns, v.column)
			}
		}
	}
	slices.Sort(columns)
	var names []string
	for _, i := range columns {
		names = append(names, l.nameColumn(i))
	}
	if countFilled(l.heading) <= 2 && !several || len(columns) == 0 {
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
}

func newPairReader(l *list, addressColumn, timeColumn string, zone *time.Location) (*pairReader, error) {
	r := &pairReader{list: l, zone: zone, free: countFilled(l.heading) <= 2 && addressColumn+timeColumn == ""}
	var errAddress, errTime error
	r.address, errAddress = l.choose("address", addressColumn, func(x *line) []value { return findAddresses(x.cells) }, pickAddress)
	r.time, errTime = l.choose("time", timeColumn, func(x *line) []value { return findTimes(x.cells, l.heading) }, pickTime)
	return r, cmp.Or(errAddress, errTime)
}

// read returns the address and the time of a line.
func (r *pairReader) read(x *line) (p netip.Prefix, at time.Time, err error) {
	if x.otherHeading != 0 {
		return p, at, fmt.Errorf("a list with other columns begins at line %d: put it into a file of its own", x.otherHeading)
	}
	cells := x.cells
	addresses, times := findAddresses(cells), findTimes(cells, r.list.heading)
	if r.free && (addresses == nil || times == nil) { // a line with another separator
		cells = splitWords(x.text)
		addresses, times = findAddresses(cells), findTimes(cells, nil)
	}
	alone := r.free && len(addresses) == 1 && len(times) == 1 && countFilled(cells) <= 1+times[0].width
	address, errAddress := r.address.take(cells, addresses, alone)
	text, errTime := r.time.take(cells, times, alone)
	if err := cmp.Or(errAddress, errTime); err != nil {
		return p, at, err
	}
	if p, err = archive.ParseAddress(address); err != nil {
		return p, at, fmt.Errorf("%.80q is no address", address)
	}
	at, err = parseTime(text, r.zone)
	return p, at, err
}

// take returns the chosen one of a line's values. alone means that the line has only one address and one time, so there is nothing to choose.
func (c *choice) take(cells []string, values []value, alone bool) (string, error) {
	switch i := slices.IndexFunc(values, func(v value) bool { return v.column <= c.column && c.column < v.column+v.width }); {
	case i >= 0:
		return values[i].text, nil
	case c.column >= len(cells):
		return "", fmt.Errorf("the line has no column %d, for the %s", c.column+1, c.what)
	case c.column >= 0:
		return cells[c.column], nil // the caller says what is wrong with it
	case c.doubt != nil && !alone:
		return "", c.doubt
	case len(values) > 0 && !slices.ContainsFunc(values, func(v value) bool { return v.text != values[0].text }):
		return values[0].text, nil
	case len(values) > 0:
		return "", fmt.Errorf("the line has more than one %s: name its column with %s", c.what, c.flag())
	case c.what == "time":
		return "", fmt.Errorf("the line has no time: %w", archive.ErrNoTime)
	}
	return "", errors.New("the line has no address")
}

// parseTime is archive.ParseTime with advice for the command line.
func parseTime(text string, zone *time.Location) (time.Time, error) {
	t, err := archive.ParseTime(text, zone)
	if errors.Is(err, archive.ErrNoZone) {
		err = fmt.Errorf("%w; or name the zone with --zone, such as --zone UTC", err)
	}
	return t, err
}
