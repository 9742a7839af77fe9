package keatest

import (
	"bufio"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/leasefile"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// WriteLarge writes a file of lines like the sample's, each lease several times.
func WriteLarge(b testing.TB, leases, writes int) string {
	b.Helper()
	file, err := os.Create(b.TempDir() + "/kea-leases6.csv")
	errtest.Must(b, err)
	out := newRowWriter(file)
	for range writes {
		for i := range leases {
			out.write(i)
		}
	}
	errtest.Must(b, out.close())
	return file.Name()
}

// AppendText writes as Kea does: whatever there is, at once.
func AppendText(t testing.TB, path, text string) {
	t.Helper()
	file, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY|os.O_CREATE, 0o600)
	errtest.Must(t, err)
	if _, err := file.WriteString(text); err != nil {
		t.Fatal(err)
	}
	errtest.Must(t, file.Close())
}

// Header4 is the first line of a DHCPv4 lease file.
const Header4 = "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context,pool_id\n"

// rowWriter writes made-up lines as Kea 3.3 writes them for a relayed client.
type rowWriter struct {
	file *os.File
	out  *bufio.Writer
	err  error
}

func newRowWriter(file *os.File) *rowWriter {
	w := &rowWriter{file: file, out: bufio.NewWriterSize(file, 1<<20)}
	_, w.err = w.out.WriteString(SampleHeader)
	return w
}

func (w *rowWriter) write(i int) {
	_, err := fmt.Fprintf(w.out, `2001:db8:%x:%x::1,00:03:00:01:02:00:5e:%02x:%02x:%02x,7200,1795432156,1,3600,0,%d,128,0,0,,,0,{ "ISC": { "relay-info": [ `+
		`{ "hop": 0&#x2c "link": "2001:db8:1000::1"&#x2c "options": "0x0012000E6574682D7472756E6B312E3131350025001200007ED9%08X3131312F31352F3939390035000E000200007ED9626E672D612D3031"&#x2c `+
		`"peer": "fe80::5eff:fe6f:fa3"&#x2c "relay-id": "000200007ED9626E672D612D3031"&#x2c "remote-id": "00007ED9%08X3131312F31352F393939" } ] } },1,8,0`+"\n",
		i>>16, i&0xffff, i>>16&0xff, i>>8&0xff, i&0xff, i, i, i)
	w.err = errors.Join(w.err, err)
}

func (w *rowWriter) close() error { return errors.Join(w.err, w.out.Flush(), w.file.Close()) }

// Host4 returns an address in 192.0.2.0/24.
func Host4(host int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(host)}), 32)
}

// LeaseHeader is the first line of a DHCPv6 lease file without pool ids.
const LeaseHeader = "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,user_context,hwtype,hwaddr_source\n"

// LeaseLines is a lease file with the addresses 2001:db8:1::N, which were given some minutes before a time.
func LeaseLines(now time.Time, numbers ...int) string {
	text := LeaseHeader
	for _, n := range numbers {
		text += fmt.Sprintf("2001:db8:1::%d,00:03:00:01:02:%02x,7200,%d,1,3600,0,1,128,0,0,,,0,,,\n", n, n, now.Unix()+7000+int64(n))
	}
	return text
}

// PutFile writes a file, or fails the test.
func PutFile(t *testing.T, path, text string) {
	t.Helper()
	errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
}

// SampleHeader names the columns of SampleRow.
const SampleHeader = "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state," +
	"user_context,hwtype,hwaddr_source,pool_id\n"

// SampleRow is a line of a sound lease, with some columns changed.
func SampleRow(changed map[string]string) string {
	fields := strings.Split("2001:db8::1,00:03:00:01:02:00:5e:10:20:30,7200,1795432156,1,3600,0,7,128,0,0,,02:00:5e:10:20:30,0,,1,8,0", ",")
	for i, name := range strings.Split(strings.TrimSpace(SampleHeader), ",") {
		if v, ok := changed[name]; ok {
			fields[i] = v
			delete(changed, name)
		}
	}
	if len(changed) > 0 {
		panic(fmt.Sprint("unknown columns ", changed))
	}
	return strings.Join(fields, ",") + "\n"
}

// ReadText reads a lease file's text; reports are what was said of its lines.
func ReadText(t *testing.T, text string, now time.Time) (*Recorder, leasefile.Totals, []*scan.LineError) {
	t.Helper()
	var reports []*scan.LineError
	path := WriteFile(t, "kea-leases6.csv", text)
	got, totals := Read(t, kea.Config{Files: []string{path}, Report: func(e *scan.LineError) { reports = append(reports, e) }}, now)
	for _, e := range reports {
		if e.File != path {
			t.Errorf("%v is said of file %s, want %s", e, e.File, path)
		}
	}
	return got, totals, reports
}

// WriteFile writes a file into a new temporary folder, and returns its path.
func WriteFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	errtest.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
