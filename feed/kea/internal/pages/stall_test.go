package pages_test

import (
	"net"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestHowLongAPageStallsKea prints how long Kea takes for pages of several sizes, in which it answers nobody else: the reason for
// defaultPage. LEASEHOLD_ROUNDS makes the database larger, by thousands of leases.
func TestHowLongAPageStallsKea(t *testing.T) {
	slowtest.Skip(t)
	thousands := 2
	if n, err := strconv.Atoi(os.Getenv("LEASEHOLD_ROUNDS")); err == nil && n > 0 {
		thousands = n
	}
	k := keatest.NewKea(t, nil)
	k.Start()
	k.AddMany(0, 1000*thousands)
	c := k.Asks()
	for _, size := range []int{100, 200, 250, 1000, 2000} {
		cursor, pages, listed, sum, longest, octets := control.FirstPage, 0, 0, time.Duration(0), time.Duration(0), 0
		for more := true; more; {
			// What Kea takes is measured by itself: connected before, and until the answer's last octet.
			conn, err := net.Dial("unix", k.Socket)
			errtest.Must(t, err)
			began := time.Now()
			if _, err := conn.Write([]byte(`{"command":"lease6-get-page","arguments":{"from":"` + cursor + `","limit":` + strconv.Itoa(size) + `}}`)); err != nil {
				t.Fatal(err)
			}
			text, err := control.ReadAll(conn, control.MaxReply)
			took := time.Since(began)
			conn.Close()
			errtest.Must(t, err)
			r, err := control.ParseReply("lease6-get-page", control.Answer{Body: text})
			errtest.Must(t, err)
			p := control.Page{Cursor: cursor}
			if len(r.Arguments) > 0 {
				errtest.Must(t, p.Read(r.Arguments, "page"))
			}
			pages, listed, sum, longest, octets = pages+1, listed+p.Listed, sum+took, max(longest, took), octets+len(text)
			cursor, more = p.Cursor, p.Listed == size
		}
		if listed != 1000*thousands {
			t.Errorf("pages of %d list %d leases", size, listed)
		}
		t.Logf("pages of %4d: %6d octets each, %8v each, the slowest %8v; all %d leases in %v", size, octets/pages, (sum / time.Duration(pages)).Round(10*time.Microsecond),
			longest.Round(10*time.Microsecond), listed, sum.Round(time.Millisecond))
	}
	began := time.Now()
	if _, err := c.Health(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Logf("status-get: %v", time.Since(began).Round(10*time.Microsecond))
}
