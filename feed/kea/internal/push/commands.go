package push

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// The answers to list-commands.
var (
	commands6 = []string{"build-report", "ha-heartbeat", "lease6-add", "lease6-bulk-apply", "lease6-del", "lease6-update", "list-commands", "status-get", "version-get"}
	commands4 = []string{"build-report", "ha-heartbeat", "lease4-add", "lease4-del", "lease4-update", "list-commands", "status-get", "version-get"}
)

func (h *Receiver) execute(r request) response {
	family := h.kea.Family.Get()
	switch r.Command {
	case "lease6-bulk-apply":
		if family != scan.IPv4 {
			return h.applyBulk(r)
		}
	case family.Spell("lease6-add"), family.Spell("lease6-update"), family.Spell("lease6-del"):
		if r.isFromHook() {
			return h.applyFromHook4(r)
		}
		return h.applyFromScript(r, family)
	case "list-commands":
		if family == scan.IPv4 {
			return response{Arguments: commands4}
		}
		return response{Arguments: commands6}
	case "version-get":
		return response{Text: "leasehold", Arguments: map[string]any{"extended": "leasehold, a backup peer for Kea's HA hook"}}
	case "build-report":
		return response{Text: "leasehold has no build report of Kea"}
	case "status-get":
		uptime := int64(h.kea.Now().Sub(h.started).Seconds())
		return response{Arguments: map[string]any{"pid": os.Getpid(), "uptime": uptime, "reload": uptime}}
	case "ha-heartbeat":
		// Kea sends heartbeats only to its failover partner, so this agent has the wrong role in Kea's configuration. After a success, Kea would
		// wait for ever for the agent to synchronize, and serve nobody. After an error, it takes the partner for down, and serves its clients.
		h.report.WarnLimited("a Kea server uses this agent as its failover partner and sends no leases; set the agent's role to \"backup\" in Kea's configuration")
		return errorResponse(`this is leasehold, which can only be a backup peer: set its role to "backup"`)
	}
	return response{Result: control.ResultUnsupported, Text: fmt.Sprintf("'%s' command not supported: this is leasehold, a backup peer for Kea's HA hook", scan.Clip([]byte(r.Command)))}
}

// applyBulk executes lease6-bulk-apply. A lease that cannot be used does not make the command fail, because Kea would then not answer its client.
func (h *Receiver) applyBulk(r request) response {
	var bulk struct {
		Leases  rawList `json:"leases"`
		Deleted rawList `json:"deleted-leases"`
	}
	if len(r.Arguments) == 0 {
		return errorResponse("%s: no arguments", r.Command)
	}
	var rows []record.Row
	failed := new(failures)
	parseList := func(list rawList, name string, deleted bool, report *[]failedLease) error {
		return list.each(func(i int, text json.RawMessage) {
			if e := h.appendLease(&rows, text, func() string { return fmt.Sprintf("%s, %s[%d]", r.Command, name, i) }, deleted); e != nil {
				failed.add(report, text, e)
			}
		})
	}
	err := json.Unmarshal(r.Arguments, &bulk)
	if err == nil { // the ends come first, as in Kea: a lease that is in both lists exists
		err = parseList(bulk.Deleted, "deleted-leases", true, &failed.Deleted)
	}
	if err == nil {
		err = parseList(bulk.Leases, "leases", false, &failed.Leases)
	}
	if err != nil {
		return errorResponse("%s: %v", r.Command, err)
	}
	answer := response{Text: fmt.Sprintf("Bulk apply of %d IPv6 leases completed.", len(rows))}
	if failed.count > 0 {
		answer.Text += fmt.Sprintf(" %d cannot be used.", failed.count)
		answer.Arguments = failed
	}
	return h.submitFromHook(r, rows, answer)
}

// applyFromHook4 executes lease4-update and lease4-del as the HA hook sends them, with the whole lease. As in applyBulk, a lease that cannot be
// used is no error.
func (h *Receiver) applyFromHook4(r request) response {
	var rows []record.Row
	deleted := r.Command == "lease4-del"
	if e := h.appendLease(&rows, r.Arguments, func() string { return r.Command }, deleted); e != nil {
		return response{Text: "The lease cannot be used: " + e.Error()}
	}
	if deleted {
		return h.submitFromHook(r, rows, response{Text: "IPv4 lease deleted."})
	}
	return h.submitFromHook(r, rows, response{Text: "IPv4 lease updated."})
}

// submitFromHook submits the rows, and returns the response success or an error response. It also estimates Kea's clock from the rows' fresh transactions.
func (h *Receiver) submitFromHook(r request, rows []record.Row, success response) response {
	if newest := record.NewestTransaction(rows); newest > 0 {
		h.kea.Clock.Pushed.Note(newest, r.arrived)
	}
	if err := h.Submit(h.stopping, rows, len(r.Arguments), r.arrived, r.conn); err != nil {
		return errorResponse("%v", err)
	}
	return success
}

// appendLease parses a pushed lease and appends it to rows, or returns what is wrong with it. place names its position in the request.
func (h *Receiver) appendLease(rows *[]record.Row, text json.RawMessage, place func() string, deleted bool) *scan.RecordError {
	var row record.Row
	if err := record.ParseLease(h.kea.Family.Get(), text, &row); err != nil {
		e := scan.NewRecordError(err, place())
		h.report.NoteBadRecord(e)
		if !deleted && !h.config.Roles.CanResync() { // else another input shows the lease too
			var unread record.Unread
			unread.AddJSON(h.kea.Family.Get(), text)
			delete(unread, netip.Prefix{}) // a push without an address is not Kea's
			h.kea.NoteUnread(unread, e.Error())
		}
		return e
	}
	if row.RelaysFail != nil {
		field, err := row.Lost("user-context")
		h.report.NoteBadRecord(&scan.RecordError{Place: place(), Field: field, Kept: true, Err: err})
	}
	if deleted {
		row.State = record.StateReleased
	}
	*rows = append(*rows, row)
	return nil
}

// applyFromScript executes lease6-add, lease6-update and lease6-del, which come from a script, or from a Kea that predates lease6-bulk-apply. It
// fills in what a script may leave out: the last transaction is now.
func (h *Receiver) applyFromScript(r request, family scan.Family) response {
	members := map[string]json.RawMessage{}
	if err := json.Unmarshal(r.Arguments, &members); err != nil || len(members) == 0 {
		return errorResponse("%s: the arguments are not a lease", r.Command)
	}
	now, deleted := r.arrived.Add(h.kea.Clock.Correction()).Unix(), r.Command == family.Spell("lease6-del")
	if members["cltt"] == nil && members["expire"] == nil {
		members["cltt"] = fmt.Appendf(nil, "%d", now)
	}
	for name, value := range map[string]string{"valid-lft": "0", "preferred-lft": "0", "iaid": "0", "duid": `"00"`} {
		if deleted && members[name] == nil && (family != scan.IPv4 || name == "valid-lft") {
			members[name] = json.RawMessage(value)
		}
	}
	text, err := json.Marshal(members)
	if err != nil {
		return errorResponse("%s: %v", r.Command, err)
	}
	var row record.Row
	if err := record.ParseLease(family, text, &row); err != nil {
		e := scan.NewRecordError(err, r.Command)
		h.report.NoteBadRecord(e)
		if errors.Is(err, record.ErrMissing) && deleted {
			return errorResponse("%v: to delete a lease, send its ip-address, type and prefix-len", e)
		}
		return errorResponse("%v", e)
	}
	done := "IPv6 lease added."
	if deleted {
		row.Valid, row.State, row.Expire, done = 0, record.StateDefault, now, "IPv6 lease deleted."
	} else if r.Command == family.Spell("lease6-update") {
		done = "IPv6 lease updated."
	}
	if err := h.Submit(h.stopping, []record.Row{row}, len(text), r.arrived, r.conn); err != nil {
		return errorResponse("%v", err)
	}
	return response{Text: family.Spell(done)}
}

// MaxFailed is the most leases that an answer lists as failed, so that a request full of bad leases gets a short answer.
const MaxFailed = 100

// failedLease is a lease that cannot be used, in the format of Kea's answer to lease6-bulk-apply.
type failedLease struct {
	Type    json.RawMessage `json:"type,omitempty"`
	Address json.RawMessage `json:"ip-address,omitempty"`
	Subnet  json.RawMessage `json:"subnet-id,omitempty"`
	Result  int             `json:"result"`
	Message string          `json:"error-message"`
}

// failures has the failed leases of one request.
type failures struct {
	Leases  []failedLease `json:"failed-leases,omitempty"`
	Deleted []failedLease `json:"failed-deleted-leases,omitempty"`
	count   int
}

// add counts a failed lease, and appends it to one of the two lists unless MaxFailed is reached.
func (f *failures) add(listed *[]failedLease, text json.RawMessage, err error) {
	if f.count++; f.count <= MaxFailed {
		*listed = append(*listed, describeFailure(text, err))
	}
}

// rawList is a JSON list of lease6-bulk-apply. It is not split into a slice, because it may have very many small elements.
type rawList json.RawMessage

// UnmarshalJSON accepts a list or null.
func (l *rawList) UnmarshalJSON(text []byte) error {
	text = bytes.TrimSpace(text)
	switch {
	case bytes.Equal(text, []byte("null")):
		*l = nil
	case bytes.HasPrefix(text, []byte{'['}):
		*l = bytes.Clone(text)
	default:
		return fmt.Errorf("%w: %.20q in place of a list of leases", scan.ErrJSON, text)
	}
	return nil
}

// each calls f for each element. text is valid only until f returns.
func (l rawList) each(f func(i int, text json.RawMessage)) error {
	if len(l) == 0 {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(l))
	if _, err := d.Token(); err != nil {
		return err
	}
	var text json.RawMessage
	for i := 0; d.More(); i++ {
		if err := d.Decode(&text); err != nil {
			return err
		}
		f(i, text)
	}
	return nil
}

// describeFailure returns the entry for a failed lease in the answer to Kea. The entry repeats the lease's type, address and subnet id, if they are readable.
func describeFailure(text json.RawMessage, err error) failedLease {
	const maxEcho = 100 // octets of the longest member that is sent back
	var f failedLease
	if json.Unmarshal(text, &f) != nil {
		f = failedLease{}
	}
	for _, member := range []*json.RawMessage{&f.Type, &f.Address, &f.Subnet} {
		if len(*member) > maxEcho {
			*member = nil
		}
	}
	f.Result, f.Message = resultError, err.Error()
	return f
}
