//go:build linux

package feedtest

import (
	"bufio"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// madeUpLeases are leases of relayed clients at Single, outside its pools. Each store gets the same ones.
type madeUpLeases struct {
	count   int
	release int // of Kea
	given   time.Time
}

const madeUpLifetime = 86400 // seconds

// each calls write for each lease.
func (m madeUpLeases) each(write func(i int, address netip.Addr, duid []byte, context string)) {
	for i := range m.count {
		number := []byte{byte(i >> 24), byte(i >> 16), byte(i >> 8), byte(i)}
		address := Single.Link.As16()
		copy(address[11:], append([]byte{1}, number...))
		list, ids := "relays", ""
		if m.release >= 204 {
			list, ids = "relay-info", fmt.Sprintf(`, "relay-id": "000200007ED9626E672D612D3031", "remote-id": "00007ED9%08X3131312F31352F393939"`, i)
		}
		write(i, netip.AddrFrom16(address), append([]byte{0, 3, 0, 1, 2, 0xff}, number...), fmt.Sprintf(`{ "ISC": { "%s": [ { "hop": 0, "link": "%v", `+
			`"options": "0x0012000E6574682D7472756E6B312E3131350025001200007ED9%08X3131312F31352F3939390035000E000200007ED9626E672D612D3031", `+
			`"peer": "fe80::5eff:fe6f:fa3"%s } ] } }`, list, Single.Link, i, ids))
	}
}

func (m madeUpLeases) writeFile(tb testing.TB, path string) {
	file, err := os.Create(path)
	errtest.Must(tb, err)
	w, column, pool := bufio.NewWriter(file), "", ""
	if m.release >= 204 {
		column, pool = ",pool_id", ",0"
	}
	fmt.Fprintf(w, "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,"+
		"user_context,hwtype,hwaddr_source%s\n", column)
	m.each(func(i int, address netip.Addr, duid []byte, context string) {
		fmt.Fprintf(w, "%v,%v,%d,%d,1,3600,0,%d,128,0,0,,,0,%s,,%s\n", address, net.HardwareAddr(duid), madeUpLifetime, m.given.Unix()+madeUpLifetime, i,
			strings.ReplaceAll(context, ",", "&#x2c"), pool)
	})
	errtest.Must(tb, w.Flush())
	errtest.Must(tb, file.Close())
}

const madeUpColumns = "lease6 (address, duid, valid_lifetime, expire, subnet_id, pref_lifetime, lease_type, iaid, prefix_len, fqdn_fwd, fqdn_rev, " +
	"hostname, state, user_context, hwaddr, hwtype, hwaddr_source)"

// fillDatabase loads the leases without Kea's triggers, which would count them one by one. Afterwards the triggers work again.
func (m madeUpLeases) fillDatabase(tb testing.TB, d *leasetest.Database) {
	client := d.Client()
	var output strings.Builder
	client.Stdout, client.Stderr = &output, &output
	input, err := client.StdinPipe()
	errtest.Must(tb, err)
	errtest.Must(tb, client.Start())
	w := bufio.NewWriter(input)
	if d.Program == leasetest.PostgreSQL {
		m.writePostgreSQL(w)
	} else {
		m.writeMariaDB(tb, w, d)
	}
	_, _ = w.Flush(), input.Close() // if the client has ended early, it says why
	if err := client.Wait(); err != nil {
		tb.Fatalf("fill %s: %v: %s", d.Program, err, last(output.String(), 2000))
	}
}

func (m madeUpLeases) writePostgreSQL(w io.Writer) {
	expire := m.given.Add(madeUpLifetime * time.Second).Format(time.RFC3339)
	fmt.Fprintf(w, "SET session_replication_role = replica;\nCOPY %s FROM STDIN;\n", madeUpColumns)
	m.each(func(i int, address netip.Addr, duid []byte, context string) {
		fmt.Fprintf(w, "%v\t\\\\x%x\t%d\t%s\t1\t3600\t0\t%d\t128\tf\tf\t\t0\t%s\t\t0\t0\n", address, duid, madeUpLifetime, expire, i, context)
	})
	fmt.Fprint(w, "\\.\nVACUUM ANALYZE lease6;\nCHECKPOINT;\n")
}

func (m madeUpLeases) writeMariaDB(tb testing.TB, w io.Writer, d *leasetest.Database) {
	trigger, err := hex.DecodeString(d.SQL("SELECT HEX(action_statement) FROM information_schema.triggers WHERE trigger_name = 'lease6_AINS'"))
	errtest.Must(tb, err)
	fmt.Fprint(w, "SET sql_log_bin = 0, foreign_key_checks = 0; DROP TRIGGER lease6_AINS")
	m.each(func(i int, address netip.Addr, duid []byte, context string) {
		before, key := ",", fmt.Sprintf("'%v'", address)
		if i%2000 == 0 {
			before = ";\nINSERT INTO " + madeUpColumns + " VALUES "
		}
		if m.release >= 204 {
			key = fmt.Sprintf("x'%x'", address.AsSlice())
		}
		fmt.Fprintf(w, "%s(%s,x'%x',%d,FROM_UNIXTIME(%d),1,3600,0,%d,128,0,0,'',0,'%s',NULL,NULL,NULL)",
			before, key, duid, madeUpLifetime, m.given.Unix()+madeUpLifetime, i, context)
	})
	fmt.Fprintf(w, ";\nANALYZE TABLE lease6;\nDELIMITER $$\nCREATE TRIGGER lease6_AINS AFTER INSERT ON lease6 FOR EACH ROW %s$$\n", trigger)
}
