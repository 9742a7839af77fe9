package dnsmasq

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/leasehold/leasehold/feed/internal/retry"
)

// maxEvent is the maximum size of an event, in octets. It limits memory use.
const maxEvent = 64 << 10

// message is an event as it is sent over the socket: one line of JSON. The answer is one line, with "ok" or an error text.
type message struct {
	Args        []string          `json:"args"` // add, old or del; the DUID; the address; perhaps the name
	Environment map[string]string `json:"environment"`
}

// answerOK is the answer to an event that the agent has stored.
const answerOK = "ok"

// ErrEvent is wrapped when the agent has refused an event.
var ErrEvent = errors.New("event refused")

// SendEvent sends an event of dnsmasq's dhcp-script to the agent that listens on the unix socket. args are the script's arguments: add, old or
// del; the DUID or MAC address; the address; the name. The argument environment is the script's environment ("NAME=value"); only the variables
// that begin with DNSMASQ_ are sent. SendEvent returns when the agent has stored the event. While no agent listens, SendEvent retries until ctx
// ends. The error wraps ErrEvent, or is a connection error.
//
// An event that is not about a lease is not sent. An event about a DHCPv4 lease is sent only once, and a failure is ignored, because there may be
// no agent for IPv4.
func SendEvent(ctx context.Context, socket string, args, environment []string) error {
	switch {
	case !isLeaseEvent(args):
	case !isIPv4(args[2]):
		return send(ctx, socket, args, environment, true)
	default:
		_ = send(ctx, socket, args, environment, false)
	}
	return nil
}

// SendEvent4 is like SendEvent, for an agent with Config.IPv4: it sends only the events of DHCPv4 leases, and retries until ctx ends.
func SendEvent4(ctx context.Context, socket string, args, environment []string) error {
	if !isLeaseEvent(args) || !isIPv4(args[2]) {
		return nil
	}
	return send(ctx, socket, args, environment, true)
}

func send(ctx context.Context, socket string, args, environment []string, again bool) error {
	m := message{Args: args, Environment: map[string]string{}}
	for _, e := range environment {
		if name, value, ok := strings.Cut(e, "="); ok && strings.HasPrefix(name, "DNSMASQ_") {
			m.Environment[name] = value
		}
	}
	line, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("encode event: %w", err)
	}
	if len(line) >= maxEvent {
		return fmt.Errorf("%w: %w: %d octets", ErrEvent, ErrLarge, len(line))
	}
	for wait := 10 * time.Millisecond; ; wait = min(2*wait, 500*time.Millisecond) {
		err := deliver(ctx, socket, append(line, '\n'))
		if err == nil || errors.Is(err, ErrEvent) || !again {
			return err
		}
		if retry.PauseFor(ctx, wait) != nil {
			return fmt.Errorf("send event: %w", err)
		}
	}
}

// isLeaseEvent reports whether the arguments of dnsmasq's dhcp-script describe a lease.
func isLeaseEvent(args []string) bool {
	return len(args) > 2 && (args[0] == "add" || args[0] == "old" || args[0] == "del")
}

// deliver sends an event of dnsmasq's script to the agent once.
func deliver(ctx context.Context, socket string, line []byte) error {
	var d net.Dialer
	c, err := d.DialContext(ctx, "unix", socket)
	if err != nil {
		return err
	}
	defer c.Close()
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if _, err := c.Write(line); err != nil {
		return err
	}
	answer, err := bufio.NewReader(io.LimitReader(c, 4096)).ReadString('\n')
	if err != nil {
		return fmt.Errorf("read answer: %w", err)
	}
	if answer = strings.TrimSuffix(answer, "\n"); answer != answerOK {
		return fmt.Errorf("%w: %s", ErrEvent, answer)
	}
	return nil
}

// event is what dnsmasq reports to its script about a lease.
type event struct {
	lease lease
	gone  bool // the lease has ended
	added bool // whether the lease is new; the event's relay data then replaces the known data
	// remaining is the lease's remaining time, in seconds. It is 0 if the time is not reported or is infinite.
	remaining int64
}

// hasRelayData reports whether the event has current data about the client's relay. That is true for a new lease, and for an IPv4 renewal through a relay.
func (e *event) hasRelayData() bool { return e.added || e.lease.info != "" }

// ends reports whether the event is the end of the lease l. An event may arrive late, and refer to an earlier lease of the same client.
func (e *event) ends(l *lease) bool {
	return e.gone && e.lease.sameClient(l) && (e.lease.expires == 0 || l.expires != 0 && l.expires <= e.lease.expires)
}

// parseEvent reads an event that dnsmasq's script reports.
func parseEvent(line []byte) (event, error) {
	var m message
	if err := json.Unmarshal(line, &m); err != nil {
		return event{}, fmt.Errorf("read event: %w", err)
	}
	if !isLeaseEvent(m.Args) {
		return event{}, fmt.Errorf("%w: %d arguments", ErrFields, len(m.Args))
	}
	e := event{gone: m.Args[0] == "del", added: m.Args[0] == "add"}
	var problems [5]error
	l := &e.lease
	if isIPv4(m.Args[2]) {
		problems[0] = l.parseEvent4(&m)
	} else {
		l.duid, problems[0] = parseDUID(m.Args[1])
		l.address, problems[1] = parseAddress(m.Args[2])
		l.iaid, l.kind, problems[2] = parseIAID(m.Environment["DNSMASQ_IAID"])
	}
	if len(m.Args) > 3 {
		l.name = m.Args[3]
	}
	l.expires, problems[3] = parseExpiry(m.Environment["DNSMASQ_LEASE_EXPIRES"])
	if text, ok := m.Environment["DNSMASQ_TIME_REMAINING"]; ok {
		n, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			problems[4] = fmt.Errorf("time remaining: %w: %.40q", ErrNumber, text)
		}
		e.remaining = int64(n)
	}
	if text, ok := m.Environment["DNSMASQ_RELAY_ADDRESS"]; ok && !isIPv4(m.Args[2]) {
		a, err := netip.ParseAddr(text)
		if err != nil || !a.Is6() || a.Zone() != "" {
			return event{}, fmt.Errorf("relay: %w: %.60q", ErrAddress, text)
		}
		if !a.IsUnspecified() {
			l.relay = a
		}
	}
	return e, errors.Join(problems[:]...)
}
