package router

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/safejson"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// The kinds of event.
const (
	eventAdd      = "add"
	eventChange   = "change"
	eventRemove   = "remove"
	eventUnplaced = "unplaced"
	eventKept     = "kept"    // the route stays, but no lease confirms it
	eventRefused  = "refused" // the kernel has refused the route
	eventSilent   = "silent"  // the next hop does not answer
	eventAnswers  = "answers" // the kernel no longer marks the next hop as failed
)

// Event is a line of --json.
type Event struct {
	Event       string       `json:"event"`
	Prefix      netip.Prefix `json:"prefix"`
	Via         netip.Addr   `json:"via,omitzero"`
	Interface   string       `json:"interface,omitempty"`
	Unreachable bool         `json:"unreachable,omitempty"`
	Reason      string       `json:"reason,omitempty"`
}

func routeEvent(kind string, r table.Route, name string) Event {
	return Event{Event: kind, Prefix: r.Prefix, Via: r.Via, Interface: name, Unreachable: !r.Via.IsValid()}
}

// append formats the event in the style of ip-route(8), and appends the text to b.
func (e Event) append(b []byte) []byte {
	b = e.Prefix.AppendTo(append(append(b, e.Event...), ' '))
	if e.Unreachable {
		b = append(b, " unreachable"...)
	} else if e.Via.IsValid() {
		b = append(append(e.Via.AppendTo(append(b, " via "...)), " dev "...), e.Interface...)
	}
	if e.Reason != "" {
		b = append(append(b, ": "...), e.Reason...)
	}
	return b
}

// output passes every event to onEvent, and logs the events that are warnings.
type output struct {
	onEvent    func(Event)  // may be nil
	to         io.Writer    // where events are printed; if nil, they are not printed
	lines      bytes.Buffer // the lines to print at the next flush
	log        *slog.Logger
	limit      *rate.Limiter // limits the rate of warnings
	suppressed int           // how many warnings the limit has suppressed
}

// newOutput returns an output that only logs.
func newOutput(log *slog.Logger) *output {
	return &output{log: log, limit: rate.NewLimiter(rate.Every(time.Second), 20)}
}

// eventQueueSize is how many octets of events may wait for a slow reader. That is enough for more than 100,000 routes.
const eventQueueSize = 16 << 20

// stream makes the output print each event to w as JSON, without ever waiting for the reader. Call the returned function before the process ends.
func (o *output) stream(w io.Writer) (flush func()) {
	queue, flush := daemon.NewLineQueue(w, eventQueueSize, func(uint64) error {
		o.log.Warn("the reader of --json was too slow, and has lost events")
		_, err := io.WriteString(w, `{"event":"lost"}`+"\n")
		return err
	})
	o.printTo(queue, true)
	return flush
}

// printTo makes the output print each event to w as one line. The lines are buffered until the next flush.
func (o *output) printTo(w io.Writer, asJSON bool) {
	o.to = w
	encoder := safejson.NewEncoder(&o.lines)
	o.onEvent = func(e Event) {
		if asJSON {
			_ = encoder.Encode(e)
		} else {
			_, _ = o.lines.Write(append(e.append(o.lines.AvailableBuffer()), '\n'))
		}
	}
}

func (o *output) write(e Event) {
	if o.onEvent != nil {
		o.onEvent(e)
	}
	var warning string
	switch e.Event {
	case eventUnplaced:
		warning = "a prefix has no route, because it cannot be placed"
	case eventKept:
		warning = "a route stays, although no lease confirms it"
	case eventRefused:
		warning = "the kernel refuses a route; trying again every 10 s"
	case eventSilent:
		warning = "a next hop does not answer: the customer is away, or the DHCP server has kept an old peer-address"
	default:
		if o.log.Enabled(context.Background(), slog.LevelDebug) {
			o.log.Debug("route", "event", string(e.append(nil)))
		}
		return
	}
	if o.limit.Allow() {
		o.log.Warn(warning, "event", string(e.append(nil)))
	} else {
		o.suppressed++
	}
}

// logUnreadableClient logs a client that cannot be read. Any goroutine may call it.
func (o *output) logUnreadableClient(c *requestor.Client) {
	if o.limit.Allow() {
		o.log.Warn("cannot read all that the server says about a client; its routes stay", "duid", binding.FormatDUID(c.DUID), "error", c.Flaw)
	}
}

// flush prints the buffered events, and logs how many warnings were suppressed.
func (o *output) flush() error {
	if o.suppressed > 0 && o.limit.Allow() {
		o.log.Warn("more warnings about routes were left out; leasehold routes --dry-run lists them all", "count", o.suppressed)
		o.suppressed = 0
	}
	if o.lines.Len() == 0 {
		return nil
	}
	defer func() { o.lines = bytes.Buffer{} }() // it may have grown large
	if _, err := o.lines.WriteTo(o.to); err != nil {
		return fmt.Errorf("print changes: %w", err)
	}
	return nil
}
