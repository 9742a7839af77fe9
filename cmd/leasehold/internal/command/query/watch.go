package query

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/safejson"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// WatchFlags holds the flags of the watch command.
type WatchFlags struct {
	QueryFlags
	Since    string
	Full     bool
	Recover  []string
	silence  time.Duration
	bindings int
}

// WatchCommand is `leasehold watch`.
func WatchCommand() *cobra.Command {
	var f WatchFlags
	c := &cobra.Command{
		Use:   "watch [[address|client-id|relay-id|link-address|remote-id] VALUE]",
		Short: "Follow the leases as they change, by active leasequery (RFC 7653)",
		Long: "Subscribe by active leasequery over TCP, and print each change as it comes: a client with its bindings. A binding with\n" +
			"lifetimes of 0 has ended. The type and value choose the clients, as in leasehold query; without them the subscription is\n" +
			"to everything. If you give only a value, it decides the type, as in leasehold query.\n\n" +
			"When the server ends the subscription, the connection fails or no message comes for --silence, the next server is asked\n" +
			"for all changes since the newest base time. Nothing is missing, but changes of that second are printed twice. All servers\n" +
			"must be of one cluster. Standard error shows which server is followed, why it changes, and at the end the base time: give\n" +
			"it to --since next time.\n\n" +
			"If a server no longer knows all changes since then, the command prints data-missing. A bulk query on a second connection\n" +
			"then brings the present leases, while changes are still printed. What is missing there is printed as ended; then comes\n" +
			"catch-up-complete. Only leases that this run has printed can be printed as ended: if you keep a table over several runs,\n" +
			"remove at catch-up-complete what this run has not printed. No single bulk query returns everything: if you give no type,\n" +
			"name with --recover several that together return it. Otherwise only leases that this run has printed are looked up\n" +
			"again, and catch-up-complete says partial.\n\n" +
			"With --json: one object a line, {\"event\":\"change\"|\"catch-up-complete\"|\"data-missing\"|\"idle\"|\"terminated\",\"base_time\":…},\n" +
			"and for a change the fields of query --json. base_time is in seconds since 2000-01-01T00:00:00Z.\n\n" +
			"Exit status: 0 ended by SIGINT or SIGTERM, 4 every server answered with an error status, 1 anything else.",
		Example: "  leasehold watch --server 2001:db8::1,2001:db8::2 --json\n" +
			"  leasehold watch relay-id 000200007ed9626e672d612d3031 --relay-data --full\n" +
			"  leasehold watch link-address 2001:db8:1000::1 --since 849123456\n" +
			"  leasehold watch --recover link-address=2001:db8:1::1 --recover link-address=2001:db8:2::1",
		Args:      checkArgCount(0),
		ValidArgs: queryTypes,
		RunE:      func(cmd *cobra.Command, args []string) error { return f.run(cmd, args) },
	}
	fl := c.Flags()
	fl.StringSliceVar(&f.servers, "server", []string{cli.DefaultServer}, "servers of one cluster, host or host:port (547 without one), tried in turn; without any, a cluster of leasehold dev is found too")
	fl.StringVar(&f.Link, "link", "", "only clients on the link of this address or prefix")
	fl.StringVar(&f.Since, "since", "now", "print changes since this base time, or now")
	fl.BoolVar(&f.Full, "full", false, "first print all present leases, by bulk query")
	fl.StringArrayVar(&f.Recover, "recover", nil, "TYPE=VALUE: a bulk query for missing data, if you give no type; may be repeated")
	fl.BoolVar(&f.relayData, "relay-data", false, "ask for the relays that forwarded each client's message")
	fl.BoolVar(&f.json, "json", false, "print one JSON object a line for each event")
	fl.StringVar(&f.requestorID, "requestor-id", "", "the DUID to ask as, in hex (default: made up for this run)")
	fl.UintSliceVar(&f.options, "option", nil, "codes of client options to ask for, such as 39 for the host name")
	fl.DurationVar(&f.silence, "silence", requestor.DefaultSilence, "ACTIVE_LQ_RCV_TIMEOUT: how long a server may say nothing")
	fl.IntVar(&f.bindings, "max-bindings", requestor.DefaultMaxBindings, "how many bindings to remember; with more the command ends")
	f.tls.Add(c)
	return c
}

func (f *WatchFlags) run(cmd *cobra.Command, args []string) error {
	var questions []queryGuess
	given := args
	if len(args) == 1 {
		var err error
		if questions, err = Guess(args[0]); err != nil {
			return withServerHint(cmd, args[0], err)
		}
		args = []string{questions[0].Kind, questions[0].Value}
	}
	if len(args) == 2 {
		if err := checkQueryType(cmd, args[0], args[1]); err != nil {
			return err
		}
	}
	q, err := f.Active(args)
	if err != nil {
		return err
	}
	id, err := f.requestorDUID()
	if err != nil {
		return err
	}
	if f.silence <= 0 || f.bindings <= 0 {
		return fmt.Errorf("--silence %v, --max-bindings %d: want more than 0", f.silence, f.bindings)
	}
	secure, err := f.tls.Client()
	if err != nil {
		return err
	}
	q.Table = requestor.NewReplica(f.bindings)
	stderr := cmd.ErrOrStderr()
	skipped := skipReporter{stderr: stderr}
	defer skipped.printSummary()
	p := eventPrinter{w: bufio.NewWriterSize(cmd.OutOrStdout(), 1<<16), stderr: stderr, skipped: &skipped, json: f.json}
	cfg := requestor.Config{ClientID: id, Silence: f.silence, TLS: secure, Tolerant: true, Discarded: skipped.reportMessage}
	if err := f.findServer(cmd, false); err != nil {
		return err
	}
	if len(questions) > 0 {
		if q.Query, err = f.chooseSubscription(cmd, cfg, given[0], questions); err != nil {
			return err
		}
	}
	hint, refused := cli.MeantPorts(f.servers)+cli.WrongPort(f.servers), false
	cfg.Report = func(a requestor.Attempt) {
		if where := usualPortHint(&requestor.AttemptsError{Attempts: []requestor.Attempt{a}}); where != "" && !refused {
			hint, refused = cmp.Or(hint, where), true
		}
		terminal.Fprintf(stderr, "leasehold: %s: %s%s\n", a.Server, terminal.WithoutAddress(a.Server, a.Err.Error()), hint)
		hint = "" // print the hint only once
	}
	err = requestor.Watch(cmd.Context(), f.servers, cfg, q, p.print)
	if p.resumable {
		terminal.Fprintf(stderr, "leasehold: to miss no change next time, go on with --since %d\n", p.resume)
	}
	var attempts *requestor.AttemptsError
	switch {
	case cmd.Context().Err() != nil && errors.Is(err, context.Canceled):
		return nil
	case errors.As(err, &attempts): // each was reported when it failed
		return cli.ExitStatus{Code: ExitRefused, Message: "every server answered with an error status" + subscriptionRefusedHint(err, f.tls.Use)}
	}
	return err
}

// Active builds the active leasequery from the arguments and flags of `leasehold watch`.
func (f *WatchFlags) Active(args []string) (q requestor.ActiveQuery, err error) {
	if len(args) == 2 {
		q.Query, err = f.buildQuery(args[0], args[1])
	} else if f.Link != "" {
		err = errors.New("--link needs a type other than link-address")
	} else {
		q.Query, err = f.baseQuery()
	}
	if err != nil {
		return q, err
	}
	if f.Since != "now" {
		since, err := strconv.ParseUint(f.Since, 10, 32)
		if err != nil {
			return q, fmt.Errorf("--since %q: want a base time in seconds, or now", f.Since)
		}
		start := uint32(since)
		q.StartTime = &start
	}
	if q.Full = f.Full; q.Full && q.StartTime != nil {
		return q, errors.New("--full goes with --since now only")
	}
	if err := f.checkRecoveryFlags(len(args) == 2); err != nil {
		return q, err
	}
	for _, r := range f.Recover {
		kind, value, ok := strings.Cut(r, "=")
		if !ok {
			return q, fmt.Errorf("--recover %q: want TYPE=VALUE", r)
		}
		one := QueryFlags{relayData: f.relayData, options: f.options}
		bulk, err := one.buildQuery(kind, value)
		if err != nil {
			return q, fmt.Errorf("--recover %q: %w", r, err)
		}
		q.Recover = append(q.Recover, bulk)
	}
	return q, nil
}

// checkRecoveryFlags returns an error if --full or --recover does not fit the subscription. typed says whether the subscription has a query type.
func (f *WatchFlags) checkRecoveryFlags(typed bool) error {
	switch {
	case typed && len(f.Recover) > 0:
		return errors.New("--recover is only for a subscription without a type: with a type, missing data comes from the same bulk query")
	case !typed && f.Full && len(f.Recover) == 0:
		return errors.New("--full without a type needs --recover: no single bulk query returns everything")
	}
	return nil
}

// eventPrinter prints events as they come.
type eventPrinter struct {
	w         *bufio.Writer
	stderr    io.Writer
	skipped   *skipReporter
	json      bool
	line      []byte
	resumable bool
	resume    uint32
}

func (p *eventPrinter) print(e *requestor.Event) error {
	if e.Kind == requestor.EventSubscribed {
		terminal.Fprintf(p.stderr, "leasehold: following %s\n", e.Server)
	} else if e.Client != nil && p.skipped.reportClient(e.Client) {
		// Skip this client, and continue with the next event.
	} else if err := p.write(e); err != nil {
		return err
	}
	p.resumable, p.resume = e.HasResume, e.Resume
	return nil
}

func (p *eventPrinter) write(e *requestor.Event) error {
	p.line = p.line[:0]
	if p.json {
		var err error
		if p.line, err = e.AppendJSON(p.line); err != nil {
			return err
		}
		p.line = append(safejson.Escape(p.line), '\n')
	} else {
		p.line = appendEvent(p.line, e)
	}
	if _, err := p.w.Write(p.line); err != nil {
		return err
	}
	return p.w.Flush()
}

// appendEvent appends an event of a subscription as readable text.
func appendEvent(b []byte, e *requestor.Event) []byte {
	if e.HasBaseTime {
		b = fmt.Appendf(b, "%d  ", e.BaseTime)
	}
	switch {
	case e.Client == nil && e.Partial:
		return fmt.Appendf(b, "%v, partial: unknown clients may be missing\n", e.Kind)
	case e.Client == nil && e.Err != nil:
		return fmt.Appendf(b, "%v: %v\n", e.Kind, e.Err)
	case e.Client == nil:
		return fmt.Appendf(b, "%v\n", e.Kind)
	}
	c := e.Client
	b = fmt.Appendf(b, "client %s  last heard of %v ago\n", binding.FormatDUID(c.DUID), time.Duration(c.LastTransaction)*time.Second)
	for _, a := range c.Addresses {
		b = appendLifetimes(fmt.Appendf(b, "  address %-39v  ", a.Address), a.Preferred, a.Valid)
	}
	for _, d := range c.Prefixes {
		b = appendLifetimes(fmt.Appendf(b, "  prefix  %-39v  ", d.Prefix), d.Preferred, d.Valid)
	}
	return appendDetails(b, c)
}

func appendLifetimes(b []byte, preferred, valid uint32) []byte {
	if valid == 0 {
		return append(b, "ended\n"...)
	}
	return fmt.Appendf(b, "preferred %s  valid %s\n", terminal.Seconds(preferred), terminal.Seconds(valid))
}
