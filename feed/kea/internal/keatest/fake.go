package keatest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
)

// ChangingKea answers as a Kea 3 does that is never reloaded, with a configuration and a lease that a test sets.
type ChangingKea struct {
	Began   time.Time
	Subnets atomic.Int64 // they have the ids from 1 on
	Leased  atomic.Int64 // the subnet of its lease
	Granted atomic.Int64
	hashed  bool   // whether it has hashes of its configuration
	Hooks   string // the value of hooks-libraries
}

// NewChangingKea starts a ChangingKea with one subnet and one lease, and returns a client of it, too.
func NewChangingKea(t *testing.T, hashed bool, hooks string) (*ChangingKea, *control.Control) {
	k := &ChangingKea{Began: time.Now(), hashed: hashed, Hooks: hooks}
	k.Subnets.Store(1)
	k.Leased.Store(1)
	server := httptest.NewServer(k)
	t.Cleanup(server.Close)
	return k, NewControl(t, control.ControlConfig{URL: server.URL})
}

// ServeHTTP answers a command.
func (k *ChangingKea) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var c RecordedCommand
	if json.NewDecoder(r.Body).Decode(&c) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	arguments := fmt.Sprintf(`{"cumulative-assigned-nas":[[%d,"2026-01-01 00:00:00.000000"]]}`, k.Granted.Load())
	switch c.Command {
	case "status-get":
		arguments = fmt.Sprintf(`{"pid":1,"uptime":%d,"reload":%[1]d}`, Uptime(k.Began))
	case "config-get", "config-hash-get":
		var subnets []string
		for i := range k.Subnets.Load() {
			subnets = append(subnets, fmt.Sprintf(`{"id":%d,"subnet":"2001:db8:%[1]d::/64"}`, i+1))
		}
		hash := ""
		if k.hashed {
			hash = fmt.Sprintf(`"hash":"%d",`, len(subnets))
		}
		arguments = fmt.Sprintf(`{%s"Dhcp6":{"store-extended-info":true,"hooks-libraries":[%s],"subnet6":[%s]}}`, hash, k.Hooks, strings.Join(subnets, ","))
	case "lease6-get-page":
		arguments = fmt.Sprintf(`{"leases":[{"ip-address":"2001:db8:%d::1","type":"IA_NA","duid":"00:03:00:01:02:01","iaid":1,"cltt":%d,"valid-lft":7200,`+
			`"preferred-lft":3600,"state":0,"subnet-id":%[1]d}]}`, k.Leased.Load(), k.Began.Unix())
	}
	_, _ = io.WriteString(w, `[{"result":0,"arguments":`+arguments+`}]`)
}

// StatusKea answers status-get and ha-heartbeat with texts that a test sets; an empty one is forbidden, "-" is not known.
type StatusKea struct {
	Status, Heartbeat atomic.Value
	Began             time.Time // the ages in status grow from then on; zero: they stay
}

var ages = regexp.MustCompile(`"(uptime|reload)":\d+`)

// ServeHTTP answers a command.
func (s *StatusKea) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	text, _ := s.Status.Load().(string)
	if strings.Contains(string(body), "ha-heartbeat") {
		text, _ = s.Heartbeat.Load().(string)
	}
	if !s.Began.IsZero() {
		text = ages.ReplaceAllStringFunc(text, func(member string) string {
			name, age, _ := strings.Cut(member, ":")
			seconds, _ := strconv.ParseInt(age, 10, 64)
			return fmt.Sprintf("%s:%d", name, seconds+Uptime(s.Began))
		})
	}
	switch text {
	case "":
		w.WriteHeader(http.StatusForbidden)
	case "-":
		io.WriteString(w, `[{"result":2,"text":"not supported"}]`)
	default:
		fmt.Fprintf(w, `[{"result":0,"arguments":%s}]`, text)
	}
}

// Uptime is what a Kea that began then says of it. Whoever says the same number of seconds for ever begins anew every second.
func Uptime(began time.Time) int64 { return int64(time.Since(began) / time.Second) }

// Response is the answer of a Kea that a test plays.
type Response struct {
	Result    int    `json:"result"`
	Text      string `json:"text,omitempty"`
	Arguments any    `json:"arguments,omitempty"`
}

// Respond writes the answer to a command.
func Respond(w http.ResponseWriter, status int, answer []Response) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(answer) // the client notices a failure
}
