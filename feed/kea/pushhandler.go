package kea

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
)

// pushHandler answers Kea's requests.
type pushHandler struct {
	server         *Server
	started        time.Time
	user, password [32]byte // hashed
	ending         <-chan struct{}
}

// request is a command of Kea's.
type request struct {
	Command   string          `json:"command"`
	Arguments json.RawMessage `json:"arguments"`
	Service   json.RawMessage `json:"service"` // a list of names
}

// response is an answer as Kea gives them.
type response struct {
	Result    int    `json:"result"`
	Text      string `json:"text,omitempty"`
	Arguments any    `json:"arguments,omitempty"`
}

const resultError = 1

// ServeHTTP answers one command that Kea pushes.
func (h *pushHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.server.counter.add(func(t *ServerTotals) { t.Requests++ })
	switch {
	case !h.admitted(r):
		w.Header().Set("WWW-Authenticate", `Basic realm="leasehold"`)
		refuse(w, http.StatusUnauthorized, "user or password is not accepted")
		return
	case r.Method != http.MethodPost:
		w.Header().Set("Allow", http.MethodPost)
		refuse(w, http.StatusMethodNotAllowed, "this is a backup peer for Kea's HA hook: commands are POSTed as JSON")
		return
	}
	body, done, err := h.body(w, r)
	defer done()
	arrived := h.server.config.now()
	if err != nil {
		h.unread(w, r, err)
		return
	}
	asked, err := parseRequest(body)
	if err != nil {
		h.server.badRequest(r, err)
		refuse(w, http.StatusBadRequest, err.Error())
		return
	}
	conn := h.server.markProven(r)
	if h.server.isForeign(r.Context(), &asked) {
		h.server.foreign(r, conn)
	} else if asked.fromHook() {
		h.server.senders.note(r, arrived)
	}
	write(w, http.StatusOK, []response{h.command(asked, arrived, conn)}) // a list, as Kea answers over HTTP
}

// parseRequest reads a command that Kea sends, bare or as the one element of a list.
func parseRequest(body []byte) (r request, err error) {
	body = bytes.TrimSpace(body)
	if bytes.HasPrefix(body, []byte{'['}) {
		var elements []request
		if err := json.Unmarshal(body, &elements); err != nil {
			return request{}, fmt.Errorf("not a command in JSON: %w", err)
		}
		if len(elements) != 1 {
			return request{}, fmt.Errorf("a list of %d commands, want one", len(elements))
		}
		r = elements[0]
	} else if err := json.Unmarshal(body, &r); err != nil {
		return request{}, fmt.Errorf("not a command in JSON: %w", err)
	}
	if r.Command == "" {
		return request{}, errors.New("the request has no command")
	}
	return r, nil
}

// refuse answers with an error that HTTP has a status for, and ends the connection: Kea's do not come here. The body is as Kea's own in
// such a case, an object.
func refuse(w http.ResponseWriter, status int, text string) {
	result := resultError
	if status == http.StatusUnauthorized {
		result = status
	}
	w.Header().Set("Connection", "close")
	write(w, status, response{Result: result, Text: text})
}

// write sends the answer to Kea's push: with its length known, header and body go in one segment.
func write(w http.ResponseWriter, status int, answer any) {
	body, err := json.Marshal(answer)
	if err != nil {
		status, body = http.StatusInternalServerError, []byte(`{"result":1,"text":"the answer cannot be written as JSON"}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // a peer that has gone does not need it
}

// badRequest logs a push of Kea that cannot be read.
func (s *Server) badRequest(r *http.Request, err error) {
	s.counter.add(func(t *ServerTotals) { t.Unread++ })
	s.warnLimited("cannot read a request to the listener for pushes; refusing it", "from", r.RemoteAddr, "error", err)
}

// logBad logs a lease pushed by Kea that cannot be used, or only without a field.
func (s *Server) logBad(e *control.RecordError) {
	s.warnLimited("cannot use a lease from Kea, or a field of it", "place", e.Place, "field", e.Field, "lease_used", e.Kept, "error", e.Err)
}

// command does a command that Kea sends and gives its answer.
func (h *pushHandler) command(r request, arrived time.Time, conn uint64) response {
	family := h.server.family.Get()
	switch r.Command {
	case "lease6-bulk-apply":
		if family != scan.IPv4 {
			return h.apply(r, arrived, conn)
		}
	case family.Spell("lease6-add"), family.Spell("lease6-update"):
		return h.single(r, arrived, conn, false)
	case family.Spell("lease6-del"):
		return h.single(r, arrived, conn, true)
	case "list-commands":
		if family == scan.IPv4 {
			return response{Arguments: slices.Clone(pushCommands4[:])}
		}
		return response{Arguments: slices.Clone(pushCommands[:])}
	case "version-get":
		return response{Text: "leasehold", Arguments: map[string]any{"extended": "leasehold, a backup peer for Kea's HA hook"}}
	case "build-report":
		return response{Text: "leasehold has no build report of Kea"}
	case "status-get":
		return response{Arguments: map[string]any{
			"pid": os.Getpid(), "uptime": int64(h.server.config.now().Sub(h.started).Seconds()), "reload": int64(h.server.config.now().Sub(h.started).Seconds()),
		}}
	case "ha-heartbeat":
		return h.heartbeat()
	}
	return response{Result: control.ResultUnsupported, Text: fmt.Sprintf("'%s' command not supported: this is leasehold, a backup peer for Kea's HA hook", scan.Clip([]byte(r.Command)))}
}

// heartbeat refuses to be a partner. Kea's hook asks its failover peer alone how it is, and never a backup peer: whoever asks has been
// told that this is its standby or secondary. It would wait for ever for such a peer to synchronise, and serve nobody meanwhile; a
// peer that refuses is down for it, and it serves its clients.
func (h *pushHandler) heartbeat() response {
	h.server.warnLimited("a Kea server uses this agent as its failover partner and sends no leases; set the agent's role to \"backup\" in Kea's configuration")
	return response{Result: resultError, Text: "this is leasehold, which can only be a backup peer: set its role to \"backup\""}
}

// pushCommands are the commands that are known.
var pushCommands = [...]string{
	"build-report", "ha-heartbeat", "lease6-add", "lease6-bulk-apply", "lease6-del", "lease6-update", "list-commands", "status-get", "version-get",
}

var pushCommands4 = [...]string{"build-report", "ha-heartbeat", "lease4-add", "lease4-del", "lease4-update", "list-commands", "status-get", "version-get"}

// submit gives the rows of a push of Kea to the pump and waits for the cluster. The text is why that did not come to its
// end; empty: it did.
func (h *pushHandler) submit(rows []record.Row, octets int, arrived time.Time, conn uint64) string {
	s := h.server
	if len(rows) == 0 {
		return ""
	}
	s.counter.add(func(t *ServerTotals) { t.Pushed += uint64(len(rows)) })
	p := &pendingPush{rows: rows, count: len(rows), octets: octets, arrived: arrived, conn: conn, stated: make(chan (<-chan struct{}), 1)}
	hold := pushHold
	if s.breaker.tripped() {
		hold = pushHoldShort
	}
	timer := time.NewTimer(hold)
	defer timer.Stop()
	if !s.queue.put(p) {
		s.breaker.trip() // first: what is missed is made good when the cluster is back
		s.pushMissed()
		s.counter.add(func(t *ServerTotals) { t.Late++ })
		return "the cluster does not acknowledge, and the queue for it is full"
	}
	if s.config.PushEarly && !s.queue.overloaded() {
		return ""
	}
	var receipt <-chan struct{}
	for {
		select {
		case receipt = <-p.stated:
		case <-receipt:
			return ""
		case <-h.ending:
			return "this agent is stopping"
		case <-timer.C:
			s.breaker.trip()
			s.counter.add(func(t *ServerTotals) { t.Late++ })
			return "the cluster did not acknowledge in time; still trying"
		}
	}
}
