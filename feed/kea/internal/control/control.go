package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/internal/host"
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

	Host *host.Host // replaces the machine in this module's tests; leave it nil
}

// DefaultTimeout bounds the time that one command takes.
const DefaultTimeout = 30 * time.Second

// MaxReply is how long an answer may be, in octets. Answers to config-get are the longest.
const MaxReply = keaconfig.MaxConfigOctets

// transport sends a command to Kea, and receives the answer.
type transport interface {
	// roundTrip fails if there is no complete answer. An HTTP error status is no failure.
	roundTrip(ctx context.Context, command []byte) (Answer, error)
	closeIdle()
}

// Answer is Kea's answer before it is parsed.
type Answer struct {
	Body   []byte
	Status int       // the HTTP status; 0 on a unix socket
	date   time.Time // the HTTP Date header: Kea's time in whole seconds; zero if the answer has no date
}

// Control is a client of Kea's command API. It is safe for concurrent use.
type Control struct {
	Config    ControlConfig
	transport transport
	service   bool // whether each command names its server in "service"; a control agent needs the name, and Kea ignores it

	Family     scan.SourceFamily // the address family of the source; see Identify
	Prefer     scan.SourceFamily // the server that a control agent is asked for while Family is unknown
	identified atomic.Int64      // the pid of the Kea that Identify last asked; -1 if that pid is unknown, 0 before Identify first succeeds

	clock     DateClock
	reloads   reloadCounter
	watch     configWatch
	Last      atomic.Pointer[Health] // Kea's latest status; nil: none yet
	PairState atomic.Pointer[string] // the HA state in Kea's last answer; nil or empty if the answer had no HA state

	hasFetched atomic.Bool // a sync has advanced since the last status
}

// NewControl returns a Control. It opens no connection. The error wraps ErrConfig.
func NewControl(config ControlConfig) (*Control, error) {
	config.Timeout, config.Longest = cmp.Or(max(config.Timeout, 0), DefaultTimeout), cmp.Or(max(config.Longest, 0), MaxReply)
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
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
		c.transport = &unixTransport{path: u.Path, longest: config.Longest, host: config.Host}
	case (u.Scheme == "http" || u.Scheme == "https") && u.Host != "":
		c.transport, c.service = newHTTPTransport(config), true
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
func (c *Control) Close() { c.transport.closeIdle() }

// Skew returns Kea's clock minus this machine's, usually to within a second. It is measured only over HTTP, by the dates of the answers.
func (c *Control) Skew() (skew time.Duration, measured bool) { return c.clock.Skew() }

// reply is Kea's answer to one command.
type reply struct {
	result    int
	text      string
	Arguments json.RawMessage
	asked     time.Time // before the command was sent
	received  time.Time // when the answer had arrived
}

// Ask sends a command, named as for the DHCPv6 server, with its arguments (nil: none). An empty result is no error. The error is a *CommandError if
// Kea or a proxy has refused the command, and wraps ErrReply if the answer is not Kea's. Any other error means that there was no answer.
func (c *Control) Ask(ctx context.Context, command string, arguments any) (reply, error) {
	family := cmp.Or(c.Family.Get(), c.Prefer.Get())
	return c.ask(ctx, family, family.Spell(command), arguments)
}

// ask works like Ask, but sends the command to the server of the given family.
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
	a, err := c.transport.roundTrip(limited, text)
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

// ParseReply parses Kea's answer to a command. The error is a *CommandError, or wraps ErrReply.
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
	failed := a.Status != 0 && a.Status != http.StatusOK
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

// decodeOne decodes an answer of Kea. The answer is a JSON object, or a list with exactly one object.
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

// withHint adds advice for the operator to a connection error.
func withHint(err error, timeout time.Duration, family scan.Family) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no answer within %v: %w", timeout, err)
	}
	if hint := NetworkHint(err); hint != "" {
		return fmt.Errorf("%w (%s)", err, family.Spell(hint))
	}
	return err
}

// DefaultPoll is the interval between lists if nothing reports the changes between them.
const DefaultPoll = time.Minute
