package kea

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// apply does lease6-bulk-apply, the command by which Kea pushes leases. A lease that cannot be used costs only itself, and
// no client its answer: the result is that of the others.
func (h *pushHandler) apply(r request, arrived time.Time, conn uint64) response {
	var bulk struct {
		Leases  list `json:"leases"`
		Deleted list `json:"deleted-leases"`
	}
	if len(r.Arguments) == 0 {
		return response{Result: resultError, Text: r.Command + ": no arguments"}
	}
	if err := json.Unmarshal(r.Arguments, &bulk); err != nil {
		return response{Result: resultError, Text: r.Command + ": " + err.Error()}
	}
	var rows []record.Row
	failed := new(failures)
	// As Kea does, ends first: a lease that is in both lists is one that there is.
	err := bulk.Deleted.each(func(i int, text json.RawMessage) {
		if e := h.take(&rows, text, func() string { return fmt.Sprintf("%s, deleted-leases[%d]", r.Command, i) }, true); e != nil {
			failed.add(&failed.Deleted, text, e)
		}
	})
	if err == nil {
		err = bulk.Leases.each(func(i int, text json.RawMessage) {
			if e := h.take(&rows, text, func() string { return fmt.Sprintf("%s, leases[%d]", r.Command, i) }, false); e != nil {
				failed.add(&failed.Leases, text, e)
			}
		})
	}
	if err != nil {
		return response{Result: resultError, Text: r.Command + ": " + err.Error()}
	}
	h.tellClock(rows, arrived)
	if why := h.submit(rows, len(r.Arguments), arrived, conn); why != "" {
		return response{Result: resultError, Text: why}
	}
	answer := response{Text: fmt.Sprintf("Bulk apply of %d IPv6 leases completed.", len(rows))}
	if failed.count > 0 {
		answer.Text += fmt.Sprintf(" %d cannot be used.", failed.count)
		answer.Arguments = failed
	}
	return answer
}

// tellClock has Kea's clock measured by the newest of leases whose clients have just had their answer.
func (h *pushHandler) tellClock(rows []record.Row, arrived time.Time) {
	if newest := newestOf(rows); newest > 0 {
		h.server.clock.note(newest, arrived)
	}
}

// take appends the row of a lease that Kea pushed in JSON, or says what is wrong with it.
func (h *pushHandler) take(rows *[]record.Row, text json.RawMessage, place func() string, deleted bool) *control.RecordError {
	var one record.Row
	if err := record.ParseLease(h.server.family.Get(), text, &one); err != nil {
		e := control.NewRecordError(err, place())
		h.server.badRecord(e)
		if !deleted {
			h.server.leaveOutPush(text, e)
		}
		return e
	}
	if one.RelaysFail != nil {
		field, err := one.Lost("user-context")
		h.server.logBad(&control.RecordError{Place: place(), Field: field, Kept: true, Err: err})
	}
	if deleted {
		one.State = record.StateReleased
	}
	*rows = append(*rows, one)
	return nil
}

// hooked does lease4-update and lease4-del as the HA hook of the DHCPv4 server sends them, with the whole lease. A lease that cannot be used
// does not cost the client its answer.
func (h *pushHandler) hooked(r request, arrived time.Time, conn uint64, deleted bool) response {
	var rows []record.Row
	if e := h.take(&rows, r.Arguments, func() string { return r.Command }, deleted); e != nil {
		return response{Text: "The lease cannot be used: " + e.Error()}
	}
	h.tellClock(rows, arrived)
	if why := h.submit(rows, len(r.Arguments), arrived, conn); why != "" {
		return response{Result: resultError, Text: why}
	}
	if deleted {
		return response{Text: "IPv4 lease deleted."}
	}
	return response{Text: "IPv4 lease updated."}
}

// single does lease6-add, -update and -del, which a script may send, or a peer that predates lease6-bulk-apply. What a script leaves out is
// filled in: the last transaction is now.
func (h *pushHandler) single(r request, arrived time.Time, conn uint64, deleted bool) response {
	if r.fromHook() {
		return h.hooked(r, arrived, conn, deleted)
	}
	family, members := h.server.family.Get(), map[string]json.RawMessage{}
	if err := json.Unmarshal(r.Arguments, &members); err != nil || len(members) == 0 {
		return response{Result: resultError, Text: r.Command + ": the arguments are not a lease"}
	}
	absent := func(name string) bool { _, ok := members[name]; return !ok }
	if absent("cltt") && absent("expire") {
		members["cltt"] = fmt.Appendf(nil, "%d", arrived.Add(h.server.significantSkew()).Unix())
	}
	if deleted {
		for name, value := range map[string]string{"valid-lft": "0", "preferred-lft": "0", "iaid": "0", "duid": `"00"`} {
			if absent(name) && (family != scan.IPv4 || name == "valid-lft") {
				members[name] = json.RawMessage(value)
			}
		}
	}
	text, err := json.Marshal(members)
	if err != nil {
		return response{Result: resultError, Text: r.Command + ": " + err.Error()}
	}
	var one record.Row
	if err := record.ParseLease(family, text, &one); err != nil {
		e := control.NewRecordError(err, r.Command)
		h.server.badRecord(e)
		if errors.Is(err, record.ErrMissing) && deleted {
			return response{Result: resultError, Text: e.Error() + ": to delete a lease, send its ip-address, type and prefix-len"}
		}
		return response{Result: resultError, Text: e.Error()}
	}
	done := "IPv6 lease added."
	switch {
	case deleted:
		one.Valid, one.State, done = 0, record.StateDefault, "IPv6 lease deleted."
		one.Expire = arrived.Add(h.server.significantSkew()).Unix()
	case r.Command == family.Spell("lease6-update"):
		done = "IPv6 lease updated."
	}
	if why := h.submit([]record.Row{one}, len(text), arrived, conn); why != "" {
		return response{Result: resultError, Text: why}
	}
	return response{Text: family.Spell(done)}
}

// Bounds of what is read at once. Kea's own requests are a few thousand octets long.
const (
	pushOctets = 4 << 20  // of a request's body
	pushSmall  = 64 << 10 // of a body that is read at once, whoever else is there
	pushLarge  = 4        // longer ones that are taken at the same time
)

// errBusy tells that others have sent as much as can be taken at the same time.
var errBusy = errors.New("busy with other long requests")

// body reads the body of Kea's push; done is to be called when what was made of it is kept or dropped.
func (h *pushHandler) body(w http.ResponseWriter, r *http.Request) (text []byte, done func(), err error) {
	done = func() {}
	limited := http.MaxBytesReader(w, r.Body, pushOctets)
	text, err = io.ReadAll(io.LimitReader(limited, pushSmall))
	if err != nil || len(text) < pushSmall {
		return text, done, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), pushHold)
	defer cancel()
	select {
	case h.server.large <- struct{}{}:
		done = func() { <-h.server.large }
	case <-h.ending:
		return nil, done, errBusy
	case <-ctx.Done():
		return nil, done, errBusy
	}
	rest, err := io.ReadAll(limited)
	return append(text, rest...), done, err
}

// unread answers a push of Kea whose body did not arrive whole.
func (h *pushHandler) unread(w http.ResponseWriter, r *http.Request, err error) {
	h.server.badRequest(r, err)
	h.server.pushMissed() // what it would have said is lost
	tooLong := (*http.MaxBytesError)(nil)
	switch {
	case errors.As(err, &tooLong):
		refuse(w, http.StatusRequestEntityTooLarge, fmt.Sprintf("a request may have %d octets", tooLong.Limit))
	case errors.Is(err, errBusy):
		w.Header().Set("Retry-After", fmt.Sprintf("%d", pushHold/time.Second))
		refuse(w, http.StatusServiceUnavailable, err.Error())
	default:
		refuse(w, http.StatusBadRequest, "the request is incomplete")
	}
}
