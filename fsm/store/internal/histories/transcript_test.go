package histories

import (
	"fmt"
	"io"

	"github.com/leasehold/leasehold/fsm/binding"
)

// transcript prints a history in readable form. It prints times as seconds since the beginning of the history.
type transcript struct {
	out io.Writer // if out is nil, nothing is printed
}

func since(t binding.Time) float64 { return float64(t-began) / float64(second) }

func (t transcript) line(now binding.Time, format string, args ...any) {
	if t.out != nil {
		fmt.Fprintf(t.out, "%4.0f %s\n", since(now), fmt.Sprintf(format, args...))
	}
}

func (t transcript) event(e event) {
	switch {
	case t.out == nil:
	case e.note != "":
		t.line(e.now, "STEP %s", e.note)
	case e.call != nil:
		t.call(e.call, e.now)
	case e.act == nil:
	case e.act.does == leases:
		t.line(e.now, "  client %d %s at port %d, until %.0f", e.act.client, e.act.does, e.act.port, since(e.act.until))
	default:
		t.line(e.now, "  client %d %s", e.act.client, e.act.does)
	}
}

func (t transcript) call(c *call, now binding.Time) {
	name, l := agentName(c.server), c.lease
	at := since(min(c.change.Binding.LastTransaction, now))
	switch {
	case c.verb == beginResync:
		t.line(now, "    %s begins a resync: session %d, memory %d", name, c.epoch>>16, c.begin.Memory)
	case c.verb == endResync:
		t.line(now, "    %s ends its resync: data age %d", name, c.end.DataAge)
	case l.isNameless:
		t.line(now, "    %s reports %v: no client, time %.1f", name, l.how, at)
	case l.ended != 0:
		t.line(now, "    %s reports %v: client %d, time %.1f", name, l.how, l.client, at)
	case l.client != 0:
		stamp := l.stamp - int64(began/second)
		t.line(now, "    %s reports a lease: client %d, port %d, stamp %d, time %.1f, valid %d", name, l.client, l.port, stamp, at, l.valid)
	}
}

// answer prints the answer of the store d, if the answer has changed or has faults.
func (t transcript) answer(d *defendant, found []fault, now binding.Time) {
	if t.out == nil {
		return
	}
	text := d.answer.String()
	if d.warns {
		text += ", conflict"
	}
	if len(found) > 0 {
		t.line(now, "      level %d: %s; FAULT %v", d.subject.level, text, found)
	} else if text != d.shown {
		t.line(now, "      level %d: %s", d.subject.level, text)
	}
	d.shown = text
}

func (a answer) String() string {
	switch {
	case a.client != 0:
		return fmt.Sprintf("client %d at port %d", a.client, a.port)
	case a.doubtsAll:
		return "silent about all addresses"
	case a.isSilent:
		return "silent"
	}
	return "no lease"
}
