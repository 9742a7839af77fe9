package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// ControlConfig has the address, credentials and timeout for Kea's command API.
type ControlConfig struct {
	// URL is unix:/path/of/socket or the path alone, or http:// or https:// with host and port. Over HTTP(S) it may be Kea's own socket
	// (since 3.0), the control agent, or the listener of Kea's HA hook.
	URL string

	User         string // user for HTTP basic authentication; empty: no authentication
	Password     string
	PasswordFile string // replaces Password; it is read for each command, and a final newline is ignored

	// PEM files for HTTPS. They are read again for each connection.
	CA          string // the CAs that may issue Kea's certificate; empty: the system's CAs
	Certificate string // the client certificate, if Kea requires one; its private key is Key
	Key         string
	ServerName  string // the name that Kea's certificate must have; empty: the URL's host

	Timeout time.Duration // time limit for one command; 0: DefaultTimeout
	Logger  *slog.Logger  // nil: nothing is logged

	Longest int // the maximum length of an answer, in octets; 0: MaxReply
}

// DefaultTimeout bounds the time that one command takes.
const DefaultTimeout = 30 * time.Second

// MaxReply is how long an answer may be, in octets. Answers to config-get are the longest.
const MaxReply = keaconfig.MaxConfigOctets

// transport brings a command to Kea and its answer back.
type transport interface {
	// carry fails when there is no whole answer. An HTTP status is no failure.
	carry(ctx context.Context, command []byte) (Answer, error)
	// close ends connections that are idle.
	close()
}

// Answer is what came back.
type Answer struct {
	Body   []byte
	Status int       // of HTTP; 0 without
	date   time.Time // of Kea's clock, in whole seconds; zero: not told
}

// Control is a client of Kea's command API. It is safe for concurrent use.
type Control struct {
	Config  ControlConfig
	carrier transport
	service bool // a control agent wants to know for whom a command is; whoever is not one does not mind

	Family     scan.SourceFamily // the address family of the source; see Identify
	Prefer     scan.SourceFamily
	identified atomic.Int64 // the pid of the Kea that Identify has asked; -1: it is not known; 0: there was none

	clock     DateClock
	reloads   reloadCounter
	watch     configWatch
	Last      atomic.Pointer[Health] // Kea's latest status; nil: none yet
	PairState atomic.Pointer[string] // as Kea told it last; nil or empty: it did not, or has no partner
}

// NewControl makes a Control, which asks a running Kea; it opens nothing. The error wraps ErrConfig.
func NewControl(config ControlConfig) (*Control, error) {
	if config.Timeout <= 0 {
		config.Timeout = DefaultTimeout
	}
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	if config.Longest <= 0 {
		config.Longest = MaxReply
	}
	if strings.HasPrefix(config.URL, "/") {
		config.URL = "unix:" + config.URL
	}
	c := &Control{Config: config}
	u, err := url.Parse(config.URL)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: control: %w", scan.ErrConfig, err)
	case u.User != nil:
		return nil, fmt.Errorf("%w: control: the URL contains a password: set user and password file instead", scan.ErrConfig)
	case u.Scheme == "unix" && u.Host == "" && u.Path != "" && u.Opaque == "":
		c.carrier = &unixTransport{path: u.Path, longest: config.Longest}
	case (u.Scheme == "http" || u.Scheme == "https") && u.Host != "":
		c.carrier, c.service = newHTTPTransport(config), true
	default:
		return nil, fmt.Errorf("%w: control %q: want unix:/path, http://host:port/ or https://host:port/", scan.ErrConfig, config.URL)
	}
	if config.User == "" && (config.Password != "" || config.PasswordFile != "") {
		return nil, fmt.Errorf("%w: control: a password without user", scan.ErrConfig)
	}
	if (config.Certificate == "") != (config.Key == "") {
		return nil, fmt.Errorf("%w: control: set certificate and key together", scan.ErrConfig)
	}
	return c, nil
}

// Close ends connections that are idle. The Control may be used afterwards.
func (c *Control) Close() { c.carrier.close() }

// Skew is Kea's clock minus this machine's, as answers over HTTP tell it, mostly within a second; measured is false when none did.
func (c *Control) Skew() (skew time.Duration, measured bool) { return c.clock.Skew() }

// reply is Kea's answer to one command.
type reply struct {
	result    int
	text      string
	Arguments json.RawMessage
	asked     time.Time // before the command was sent
	received  time.Time // when the answer was there
}

// Ask sends Kea a command, which is named as for the DHCPv6 server, and reads its answer.
// arguments is encoded as JSON; nil: none. The error is a *CommandError when
// Kea, or what stands before it, did not do it (empty, no error: the caller looks at result); it wraps ErrReply when the
// answer is not one of Kea's; else there was no answer.
func (c *Control) Ask(ctx context.Context, command string, arguments any) (reply, error) {
	family := cmp.Or(c.Family.Get(), c.Prefer.Get())
	return c.ask(ctx, family, family.Spell(command), arguments)
}

// ask is Ask for the server of a family.
func (c *Control) ask(ctx context.Context, family scan.Family, command string, arguments any) (reply, error) {
	request := struct {
		Command   string   `json:"command"`
		Service   []string `json:"service,omitempty"`
		Arguments any      `json:"arguments,omitempty"`
	}{Command: command, Arguments: arguments}
	if c.service {
		request.Service = []string{family.Spell("dhcp6")}
	}
	text, err := json.Marshal(request)
	if err != nil {
		return reply{}, fmt.Errorf("%s: %w", command, err)
	}
	limited, cancel := context.WithTimeout(ctx, c.Config.Timeout)
	defer cancel()
	asked := time.Now()
	a, err := c.carrier.carry(limited, text)
	if err != nil {
		return reply{}, fmt.Errorf("%s: Kea at %s: %w", command, c.Config.URL, withHint(err, c.Config.Timeout, family))
	}
	received := time.Now()
	if !a.date.IsZero() {
		c.clock.Note(a.date, asked, received)
	}
	r, err := ParseReply(command, a)
	r.asked, r.received = asked, received
	if refused, ok := errors.AsType[*CommandError](err); ok {
		refused.Hint = family.Spell(refused.Hint)
	}
	return r, err
}

// ParseReply reads an answer of Kea to a command: an object, or a list of one. Its error is a *CommandError or wraps
// ErrReply.
func ParseReply(command string, a Answer) (reply, error) {
	var envelope struct {
		Result    *int            `json:"result"`
		Text      string          `json:"text"`
		Arguments json.RawMessage `json:"arguments"`
	}
	err := decodeOne(a.Body, &envelope)
	if err == nil && envelope.Result == nil {
		err = fmt.Errorf("%w: no result in it", ErrReply)
	}
	failed := a.Status != 0 && a.Status != statusOK
	if err != nil && !failed {
		return reply{}, fmt.Errorf("%s: %w", command, err)
	}
	r := reply{text: envelope.Text, Arguments: envelope.Arguments}
	if envelope.Result != nil {
		r.result = *envelope.Result
	}
	if failed || (r.result != resultSuccess && r.result != ResultEmpty) {
		return reply{}, newCommandError(command, a.Status, r)
	}
	return r, nil
}

// decodeOne decodes an answer of Kea: an object, or the only element of a list.
func decodeOne(text []byte, into any) error {
	if trimmed := strings.TrimLeft(string(text[:min(len(text), 64)]), " \t\r\n"); strings.HasPrefix(trimmed, "[") {
		var list []json.RawMessage
		if err := json.Unmarshal(text, &list); err != nil {
			return fmt.Errorf("%w: %w", ErrReply, err)
		}
		if len(list) != 1 {
			return fmt.Errorf("%w: a list of %d, want one", ErrReply, len(list))
		}
		text = list[0]
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("%w: %w", ErrReply, err)
	}
	return nil
}

// withHint adds what people may do about an error of the network on the way to Kea.
func withHint(err error, timeout time.Duration, family scan.Family) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no answer within %v: %w", timeout, err)
	}
	if hint := NetworkHint(err); hint != "" {
		return fmt.Errorf("%w (%s)", err, family.Spell(hint))
	}
	return err
}

// Received asks Kea how many messages of clients it has got.
func (c *Control) Received(ctx context.Context) (int64, error) {
	const command = "statistic-get"
	name := c.Spell("pkt6-received")
	r, err := c.Ask(ctx, command, map[string]any{"name": name})
	if err != nil {
		return 0, err
	}
	var content map[string][][]json.RawMessage // the newest value is first, each with its time
	if err := json.Unmarshal(r.Arguments, &content); err != nil {
		return 0, fmt.Errorf("%s: %w: %w", command, ErrReply, err)
	}
	values := content[name]
	if len(values) == 0 || len(values[0]) == 0 {
		return 0, fmt.Errorf("%s: %w: no %s in it", command, ErrReply, name)
	}
	var n int64
	if err := json.Unmarshal(values[0][0], &n); err != nil {
		return 0, fmt.Errorf("%s: %w: %w", command, ErrReply, err)
	}
	return n, nil
}

// DefaultPoll is the interval between lists if nothing reports the changes between them.
const DefaultPoll = time.Minute
