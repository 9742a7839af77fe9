package pages_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// In partneredLeases, in place of a time.
const (
	gaveBack = 1 // nobody has it
	declined = 2 // nobody may have it
)

// partneredLeases are the transaction times of the leases of a partnered Kea, in seconds from its beginning: in the first list, in the second,
// and later.
var partneredLeases = [...][3]int64{
	{-1000, -1000, -1000},
	{-1000, 0, gaveBack},
	{-1000, gaveBack, 0},
	{-1000, gaveBack, gaveBack},
	{-1000, 0, declined},
	{-1000, gaveBack, -1000},
}

// partnered is a Kea whose HA partner renews leases, takes them back and gives them anew as soon as a list of them was made.
type partnered struct {
	state     string
	pagesOnly bool
	database  string
	began     int64
	mu        sync.Mutex
	restarts  int
	lists     int
}

// restart has it begin again with what it had at first.
func (k *partnered) restart() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.restarts, k.lists = k.restarts+1, 0
}

// lease is a lease as Kea tells it; ok is false when it has none.
func (k *partnered) lease(i, stage int) (text string, ok bool) {
	at, state := partneredLeases[i][min(stage, 2)], 0
	if at == declined {
		state = 1
	}
	return fmt.Sprintf(`{"ip-address":"2001:db8::%d","type":"IA_NA","duid":"00:03:00:01:02:00:00:00:00:0%d","iaid":1,"cltt":%d,"valid-lft":7200,"preferred-lft":3600,`+
		`"state":%d,"subnet-id":1}`, i+1, i+1, k.began+at, state), at != gaveBack
}

func (k *partnered) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var c keatest.RecordedCommand
	if json.NewDecoder(r.Body).Decode(&c) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case c.Command == "status-get":
		up := keatest.Uptime(time.Unix(k.began, 0))
		fmt.Fprintf(w, `[{"result":0,"arguments":{"pid":%d,"uptime":%d,"reload":%d,"high-availability":[{"ha-servers":{"local":{"state":%q},"remote":{}}}]}}]`, 1+k.restarts, up, up, k.state)
	case c.Command == "lease6-get-page" && c.Arguments["limit"] == 1.0:
		from := netip.MustParseAddr(c.Arguments["from"].(string)).As16()
		for i := int(from[15]); i < len(partneredLeases); i++ {
			if text, ok := k.lease(i, 2); ok {
				fmt.Fprintf(w, `[{"result":0,"arguments":{"count":1,"leases":[%s]}}]`, text)
				return
			}
		}
		io.WriteString(w, `[{"result":3,"arguments":{"count":0,"leases":[]}}]`)
	case c.Command == "lease6-get-page":
		var leases []string
		for i := range partneredLeases {
			if text, ok := k.lease(i, k.lists); ok {
				leases = append(leases, text)
			}
		}
		k.lists++
		fmt.Fprintf(w, `[{"result":0,"arguments":{"count":%d,"leases":[%s]}}]`, len(leases), strings.Join(leases, ","))
	case c.Command == "config-get" && k.database != "":
		fmt.Fprintf(w, `[{"result":0,"arguments":{"Dhcp6":{"lease-database":{"type":%q}}}}]`, k.database)
	case k.pagesOnly:
		io.WriteString(w, `[{"result":403,"text":"Forbidden"}]`)
	case c.Command == "lease6-get":
		address := c.Arguments["ip-address"].(string)
		if text, ok := k.lease(int(address[len(address)-1]-'1'), 2); ok {
			fmt.Fprintf(w, `[{"result":0,"arguments":%s}]`, text)
			return
		}
		io.WriteString(w, `[{"result":3,"text":"Lease not found."}]`)
	default:
		io.WriteString(w, `[{"result":2,"text":"not supported"}]`)
	}
}

// TestPairedKeaIsReadAgain: what its partner did while the list was made is stated by the partner's agent, and then by the list as it was
// before. Once the cluster has all that, what has changed is stated as it is now, and asked for until it stays so; what is as it was stated is
// not. What is not there any more is told to be gone when Kea was asked for it, unless it or its database may lack leases. A Kea that is not what it was is read
// from the beginning, as is one whose leases the cluster acknowledged late; one without a partner is read once.
func TestPairedKeaIsReadAgain(t *testing.T) {
	t.Parallel()
	const (
		first = "begin 1-1000 2-1000 3-1000 4-1000 5-1000 6-1000"
		again = " acknowledged 2+0 5+0 acknowledged"
		each  = " gone 2 3+0 gone 4 declined 5 acknowledged"
	)
	for name, tc := range map[string]struct {
		state     string
		pagesOnly bool
		database  string
		late      bool   // the cluster acknowledges the first statement late
		restarts  bool   // after the first statement
		want      string // what is stated
	}{
		"whole":      {"hot-standby", false, "memfile", false, false, first + " end" + again + each},
		"pages only": {"hot-standby", true, "memfile", false, false, first + " end" + again + each},
		"restarted":  {"hot-standby", false, "memfile", false, true, first + " end acknowledged " + first + " end" + again + each},
		"acknowledged late": {"hot-standby", false, "memfile", true, false,
			first + " end acknowledged begin 1-1000 2+0 5+0 end acknowledged 3+0 declined 5 6-1000 acknowledged gone 2 acknowledged"},
		"its database may lose leases": {"hot-standby", false, "mysql", false, false,
			first + " end" + again + " 3+0 declined 5 acknowledged"},
		"nobody can read which database it has": {"hot-standby", false, "", false, false,
			first + " end" + again + " 3+0 declined 5 acknowledged"},
		"it may lack leases":  {"terminated", false, "memfile", false, false, first + " end" + again + each},
		"nobody waits for it": {"passive-backup", false, "memfile", false, false, first + " end"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kea := &partnered{state: tc.state, pagesOnly: tc.pagesOnly, database: tc.database, began: time.Now().Unix()}
			server := httptest.NewServer(kea)
			defer server.Close()
			w := pages.NewPageReader(pages.PageReaderConfig{Kea: keatest.NewState(keatest.NewControl(t, control.ControlConfig{URL: server.URL})), Lag: time.Millisecond, Roles: input.Roles{Journal: true, Lister: true}})
			if tc.late {
				w.Config.Stale = time.Nanosecond
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var got []string
			err := w.Read(ctx, nil, func(_ context.Context, c input.Message) error {
				switch {
				case keatest.Is[*input.Begin](c):
					if len(got) > 0 {
						w.Config.Stale = time.Hour
					}
					got = append(got, "begin")
				case keatest.Is[input.End](c):
					got = append(got, "end")
				case keatest.Is[input.ReceiptRequest](c):
					got = append(got, "acknowledged")
					if tc.restarts {
						tc.restarts = false
						kea.restart()
					}
					keatest.Acknowledge(c)
				}
				for i := range keatest.RowsOf(c) {
					got = append(got, newsOf(&keatest.RowsOf(c)[i], keatest.Is[input.Removed](c), kea.began))
				}
				return nil
			})
			if err != nil || strings.Join(got, " ") != tc.want {
				t.Errorf("\n%q, want\n%q; error %v", strings.Join(got, " "), tc.want, err)
			}
		})
	}
}

// newsOf is what is said of an address: its last octet, and when its client last spoke or what became of it.
func newsOf(r *record.Row, gone bool, began int64) string {
	a := r.Prefix.Addr().As16()
	switch {
	case gone:
		return fmt.Sprintf("gone %d", a[15])
	case !r.Leased():
		return fmt.Sprintf("declined %d", a[15])
	}
	return fmt.Sprintf("%d%+d", a[15], r.Transaction()-began)
}
