package push

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// Limits on the bodies of requests. Kea's own requests are a few thousand octets long.
const (
	MaxBody         = 4 << 20  // octets
	LongBody        = 64 << 10 // octets, from which a request counts as long
	MaxLongRequests = 4        // at the same time
)

const resultError = 1

var errBusy = errors.New("busy with other long requests")

// request is a command in Kea's format.
type request struct {
	Command   string          `json:"command"`
	Arguments json.RawMessage `json:"arguments"`
	Service   json.RawMessage `json:"service"` // a list of names

	arrived time.Time
	conn    uint64
}

// response is an answer in Kea's format.
type response struct {
	Result    int    `json:"result"`
	Text      string `json:"text,omitempty"`
	Arguments any    `json:"arguments,omitempty"`
}

func errorResponse(format string, args ...any) response {
	return response{Result: resultError, Text: fmt.Sprintf(format, args...)}
}

// ServeHTTP answers one command.
func (h *Receiver) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.report.Requests.Add(1)
	switch {
	case !h.isAuthorized(r):
		w.Header().Set("WWW-Authenticate", `Basic realm="leasehold"`)
		refuse(w, http.StatusUnauthorized, "user or password is not accepted")
		return
	case r.Method != http.MethodPost:
		w.Header().Set("Allow", http.MethodPost)
		refuse(w, http.StatusMethodNotAllowed, "this is a backup peer for Kea's HA hook: commands are POSTed as JSON")
		return
	}
	body, release, err := h.readBody(w, r)
	defer release()
	arrived := h.kea.Now()
	if err != nil {
		h.refuseIncomplete(w, r, err)
		return
	}
	q, err := parseRequest(body)
	if err != nil {
		h.noteBadRequest(r, err)
		refuse(w, http.StatusBadRequest, err.Error())
		return
	}
	q.arrived, q.conn = arrived, h.noteCommand(r)
	if family := q.family(); family != 0 && h.kea.IsOtherFamily(r.Context(), family, strings.HasPrefix(q.Command, "lease")) {
		if from := hostOf(r); h.wrongServers.add(q.conn, from) {
			h.report.WarnLimited(describeWrongServer(from, h.kea.Family.Get()))
		}
	} else if q.isFromHook() {
		h.senders.note(hostOf(r), arrived)
	}
	writeAnswer(w, http.StatusOK, []response{h.execute(q)}) // a list, as Kea answers over HTTP
}

// isAuthorized reports whether a request has the right user and password. It compares them in constant time.
func (h *Receiver) isAuthorized(r *http.Request) bool {
	if h.config.User == "" {
		return true
	}
	user, password, _ := r.BasicAuth()
	u, p := sha256.Sum256([]byte(user)), sha256.Sum256([]byte(password))
	return subtle.ConstantTimeCompare(u[:], h.user[:])&subtle.ConstantTimeCompare(p[:], h.password[:]) == 1
}

// readBody reads the body of a request. To limit memory, a long request waits for a slot in LongRequests. Call release when the request is done.
func (h *Receiver) readBody(w http.ResponseWriter, r *http.Request) (text []byte, release func(), err error) {
	release = func() {}
	limited := http.MaxBytesReader(w, r.Body, MaxBody)
	text, err = io.ReadAll(io.LimitReader(limited, LongBody))
	if err != nil || len(text) < LongBody {
		return text, release, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), AckTimeout)
	defer cancel()
	select {
	case h.LongRequests <- struct{}{}:
	case <-h.stopping:
		return nil, release, errBusy
	case <-ctx.Done():
		return nil, release, errBusy
	}
	rest, err := io.ReadAll(limited)
	return append(text, rest...), func() { <-h.LongRequests }, err
}

// refuseIncomplete answers a request whose body could not be read. Its leases are lost.
func (h *Receiver) refuseIncomplete(w http.ResponseWriter, r *http.Request, err error) {
	h.noteBadRequest(r, err)
	h.report.NoteLostPush()
	switch tooLong, isTooLong := errors.AsType[*http.MaxBytesError](err); {
	case isTooLong:
		refuse(w, http.StatusRequestEntityTooLarge, fmt.Sprintf("a request may have %d octets", tooLong.Limit))
	case errors.Is(err, errBusy):
		w.Header().Set("Retry-After", fmt.Sprintf("%d", AckTimeout/time.Second))
		refuse(w, http.StatusServiceUnavailable, err.Error())
	default:
		refuse(w, http.StatusBadRequest, "the request is incomplete")
	}
}

func (h *Receiver) noteBadRequest(r *http.Request, err error) {
	h.report.Unread.Add(1)
	h.report.WarnLimited("cannot read a request to the listener for pushes; refusing it", "from", r.RemoteAddr, "error", err)
}

// parseRequest reads a command, bare or as the only element of a list.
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

// family returns the address family of the command, or 0 if the command does not show its family.
func (r *request) family() scan.Family {
	switch {
	case strings.HasPrefix(r.Command, "lease6-"):
		return scan.IPv6
	case strings.HasPrefix(r.Command, "lease4-"), bytes.Contains(r.Service, []byte(`"dhcp4"`)):
		return scan.IPv4
	}
	return 0
}

// isFromHook reports whether the request is a lease update from Kea's HA hook, rather than from a script. For IPv4 both use the same commands, but only
// the hook names the service and always sends "expire".
func (r *request) isFromHook() bool {
	return r.Command == "lease6-bulk-apply" || (r.Command == "lease4-update" || r.Command == "lease4-del") && len(r.Service) > 0 &&
		bytes.Contains(r.Arguments, []byte(`"expire"`))
}

// refuse answers with an HTTP error, and closes the connection: a correct Kea causes no such error. The body is an object, as in Kea's own errors.
func refuse(w http.ResponseWriter, status int, text string) {
	result := resultError
	if status == http.StatusUnauthorized {
		result = status
	}
	w.Header().Set("Connection", "close")
	writeAnswer(w, status, response{Result: result, Text: text})
}

// writeAnswer sends an answer. It sets the length, so that header and body go in one TCP segment.
func writeAnswer(w http.ResponseWriter, status int, answer any) {
	body, err := json.Marshal(answer)
	if err != nil {
		status, body = http.StatusInternalServerError, []byte(`{"result":1,"text":"the answer cannot be written as JSON"}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // it fails only if the peer has gone
}
