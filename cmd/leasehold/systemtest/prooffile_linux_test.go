package systemtest

import (
	"errors"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// fileRow is what a server has written about an address.
type fileRow struct {
	address netip.Addr
	client  uint32
	expires time.Time // zero: no lease
	text    string
}

// leaseFile follows a server's lease file. It shares no code with the agents, whose faults it is to show.
type leaseFile struct {
	path, program string

	file     *os.File
	rest     string                 // the beginning of a record
	columns  []string               // Kea
	failover string                 // dhcpd: its newest state
	listed   map[netip.Addr]fileRow // dnsmasq: the last list
}

// readRows returns the rows that are new. When Kea or dhcpd begins a new file, the leases of the old one stay.
func (f *leaseFile) readRows() (rows []fileRow, err error) {
	named, err := os.Stat(f.path) // first: if this is a new file, the old one is complete
	if errors.Is(err, fs.ErrNotExist) {
		return f.readRest()
	} else if err != nil {
		return nil, err
	} else if f.program == "dnsmasq" {
		return f.compareList()
	}
	if rows, err = f.readRest(); err != nil {
		return nil, err
	}
	if open, err := f.file.Stat(); err == nil && os.SameFile(open, named) {
		return rows, nil
	}
	f.close()
	if f.file, err = os.Open(f.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	more, err := f.readRest()
	return append(rows, more...), err
}

func (f *leaseFile) close() {
	_ = f.file.Close() // it may be nil, and was only read
	*f = leaseFile{path: f.path, program: f.program}
}

func (f *leaseFile) readRest() (rows []fileRow, err error) {
	if f.file == nil {
		return nil, nil
	}
	text, err := io.ReadAll(f.file)
	end, parse := "\n", f.parseKea
	if f.program == "dhcpd" {
		end, parse = "\n}", f.parseDHCPD
	}
	records := strings.Split(f.rest+string(text), end)
	f.rest = records[len(records)-1]
	for _, record := range records[:len(records)-1] {
		if row := parse(record); row.address.IsValid() {
			rows = append(rows, row)
		}
	}
	return rows, err
}

// parseRow takes the client's number from the end of its MAC address or DUID. What is no row gets an invalid address.
func parseRow(address, id, expires, text string) fileRow {
	client, _ := strconv.ParseUint(endOf(strings.ReplaceAll(id, ":", ""), 8), 16, 32) // a row that ends a lease may have no client
	row := fileRow{client: uint32(client), text: strings.Clone(text)}
	row.address, _ = netip.ParseAddr(address)
	if seconds, err := strconv.ParseInt(expires, 10, 64); err == nil {
		row.expires = time.Unix(seconds, 0)
	}
	return row
}

func (f *leaseFile) parseKea(line string) fileRow {
	fields := strings.Split(line, ",")
	if fields[0] == "address" {
		f.columns = fields
	}
	if len(fields) != len(f.columns) {
		return fileRow{}
	}
	column := func(name string) int { return slices.Index(f.columns, name) }
	row := parseRow(fields[0], fields[1], fields[column("expire")], strings.Join(fields[1:column("state")+1], ","))
	if fields[column("valid_lifetime")] == "0" || fields[column("state")] != "0" {
		row.expires = time.Time{}
	}
	return row
}

var dhcpdStatement = regexp.MustCompile(`(?m)^ *(lease|ends|cltt|binding state|hardware ethernet|my state) (?:\d )?(.+?)(?:;| at | \{)`)

func (f *leaseFile) parseDHCPD(record string) fileRow {
	values, text := map[string]string{}, ""
	for _, m := range dhcpdStatement.FindAllStringSubmatch(record, -1) {
		values[m[1]], text = m[2], text+m[0]
	}
	if state, ok := values["my state"]; ok {
		f.failover = state
	}
	row := parseRow(values["lease"], values["hardware ethernet"], "", text)
	if values["binding state"] == "active" {
		row.expires, _ = time.Parse("2006/01/02 15:04:05", values["ends"]) // TestFixedHistories fails if leases are not read
	}
	return row
}

// compareList reads the whole file, which dnsmasq writes anew for each change.
func (f *leaseFile) compareList() (rows []fileRow, err error) {
	text, err := os.ReadFile(f.path)
	listed := map[netip.Addr]fileRow{}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) == 5 {
			row := parseRow(fields[2], fields[1], fields[0], strings.TrimSpace(line))
			if listed[row.address] = row; row != f.listed[row.address] {
				rows = append(rows, row)
			}
		}
	}
	for address := range f.listed {
		if _, ok := listed[address]; !ok {
			rows = append(rows, fileRow{address: address, text: "a list without it"})
		}
	}
	f.listed = listed
	return rows, err
}
