package query

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/querylog"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// Exit codes of the query command.
const (
	ExitNothing = 3 // the answer was complete and empty
	ExitRefused = 4 // every server answered with an error status, or the answer is partial
)

// QueryFlags holds the flags of the query command.
type QueryFlags struct {
	servers       []string
	serverChosen  bool   // findServer has already run
	given         string // the value as the user typed it
	gotPartial    bool   // with --partial, the last query has had only partial answers
	printed       int    // how many clients or addresses the last query has printed
	Link          string
	relayData     bool
	json          bool
	partial       bool
	stream        bool
	requestorID   string
	options       []uint
	timeout       time.Duration
	patience      time.Duration
	rounds        int
	receiveBuffer int
	udp, tcp      bool
	ipv4          bool
	sourcePort    int
	tls           cli.TLSFlags
}

// checkQueryArgs checks the number of arguments. It names the list of leases to somebody who has typed `lease` for `leases`.
func checkQueryArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 && cmd.CalledAs() == "lease" {
		return errors.New("`lease` is `query`, and needs an address or an id. To list all leases: leasehold leases")
	}
	return checkArgCount(1)(cmd, args)
}

// QueryCommand is `leasehold query`.
func QueryCommand() *cobra.Command {
	var f QueryFlags
	c := &cobra.Command{
		Use:     "query [address|client-id|relay-id|link-address|remote-id|mac] VALUE",
		Aliases: []string{"lease"},
		Short:   "Send a leasequery or bulk leasequery, as a relay does (RFC 5007, 5460; IPv4: 4388, 6926)",
		Long: "Ask for leases by bulk leasequery over TCP. The servers are tried in turn: when a connection fails, ends before\n" +
			"LEASEQUERY-DONE or brings QueryTerminated, the next server is asked, from the start. When a server is silent for\n" +
			"--patience, the next one is asked at the same time, and the first complete answer counts. A name stands for all of its\n" +
			"addresses. After the last server comes a pause, then the first again. The answer is printed when it is complete. Standard\n" +
			"error shows earlier failures, and what was left out because a server sent it wrong.\n\n" +
			"A node that is cut off gives a partial answer: leases may be missing, or may have ended. That counts as an error status.\n" +
			"If no answer is complete, --partial prints the largest partial one; the exit status stays the same. --stream may print leases\n" +
			"before it can know that the answer is partial, and then fails as for any answer that is cut off.\n\n" +
			"With --udp a query by address or by client-id is sent over UDP (RFC 5007). Without an answer it is sent again after 1, 2,\n" +
			"4 and 8 seconds, each time to one more server. If a client is on several links, each link is asked for. ISC dhcpd and some\n" +
			"other servers answer only to UDP port 546, where DHCPv6 clients listen. So the query is sent from that port, which needs\n" +
			"root or CAP_NET_BIND_SERVICE. If the port is not available, the query is sent from any free port, and those servers seem\n" +
			"to be silent.\n\n" +
			"If you give no type, the value decides: an address, a DUID in hex, a prefix, or ENTERPRISE:HEX of a remote-id. A DUID may\n" +
			"be a client's or a relay's, and a prefix a client's or a link's: then both are tried in turn, and standard error shows it.\n\n" +
			"An IPv4 address, the type mac, and -4 ask for IPv4 leases, by DHCPv4 leasequery at port 67. Queries by address, mac, client-id\n" +
			"and remote-id go over UDP (RFC 4388, RFC 6148), and give one lease. With --tcp, and by relay-id, all matching leases come\n" +
			"(RFC 6926). `leasehold query all` also lists the free addresses of the pools. An id is tried as hex, and then as text;\n" +
			"text:ID is only text. ISC dhcpd answers only to port 67, so to ask it this command needs that port: as root, on a\n" +
			"machine without a DHCP server or relay.\n\n" +
			"Without --server the node of this machine is asked, or the cluster of `leasehold dev`. The examples find leases in\n" +
			"`leasehold dev --sample`.\n\n" +
			"Exit status: 0 something found, 3 nothing found, 4 every server answered with an error status, 1 anything else.",
		Example: "  leasehold query 2001:db8:1000::1001\n" +
			"  leasehold query client-id 00:03:00:01:02:1a:2b:07:25:01 --udp\n" +
			"  leasehold query relay-id 0003000100005e005307 --relay-data --json\n" +
			"  leasehold query link-address 2001:db8:1003::1\n" +
			"  leasehold query remote-id 32473:6c696e652d3730303032\n" +
			"  leasehold query address 2001:db8:1000::1001 --server 2001:db8::1,2001:db8::2\n" +
			"  leasehold query 198.51.100.7 --server 192.0.2.67\n" +
			"  leasehold query mac 02:00:5e:00:53:01 --server 192.0.2.67\n" +
			"  leasehold query all -4 --json --server 192.0.2.67",
		Args:      checkQueryArgs,
		ValidArgs: slices.Concat(queryTypes, []string{"mac", "all"}),
		RunE:      func(cmd *cobra.Command, args []string) error { return f.run(cmd, args) },
	}
	fl := c.Flags()
	fl.StringSliceVar(&f.servers, "server", []string{cli.DefaultServer}, "servers, host or host:port (547 without one; for IPv4 67), tried in turn; without any, a cluster of leasehold dev is found too")
	fl.StringVar(&f.Link, "link", "", "only clients on the link of this address or prefix")
	fl.BoolVar(&f.udp, "udp", false, "ask over UDP (RFC 5007): by address and by client-id only")
	fl.BoolVar(&f.tcp, "tcp", false, "ask over TCP, which IPv4 does not by default (RFC 6926)")
	fl.BoolVarP(&f.ipv4, "ipv4", "4", false, "ask for IPv4 leases, by DHCPv4 leasequery")
	fl.IntVar(&f.sourcePort, "source-port", requestor.ClientPort, "with --udp: the port to ask from, if it is available; 0, and for IPv4 the default: any free one")
	fl.BoolVar(&f.relayData, "relay-data", false, "ask for the relays that forwarded each client's message")
	fl.BoolVar(&f.json, "json", false, "print one JSON object a line for each client")
	fl.BoolVar(&f.stream, "stream", false, "print clients as they come, and a status line on standard error at the end")
	fl.BoolVar(&f.partial, "partial", false, "if no answer is complete, print the leases that a node that is cut off has")
	fl.StringVar(&f.requestorID, "requestor-id", "", "the DUID to ask as, in hex (default: made up for this query)")
	fl.UintSliceVar(&f.options, "option", nil, "codes of client options to ask for, such as 39 for the host name")
	fl.DurationVar(&f.timeout, "data-timeout", requestor.DefaultDataTimeout, "BULK_LQ_DATA_TIMEOUT: how long a server may be silent")
	fl.DurationVar(&f.patience, "patience", requestor.DefaultPatience, "how long a server may be silent before the next one is asked, too")
	fl.IntVar(&f.rounds, "rounds", requestor.DefaultRounds, "how many times to go through the servers")
	f.tls.Add(c)
	fl.IntVar(&f.receiveBuffer, "receive-buffer", 0, "octets of socket receive buffer; 0 leaves it to the system")
	return c
}

func (f *QueryFlags) runQuery(cmd *cobra.Command, kind, value string) error {
	q, err := f.buildQuery(kind, value)
	if err != nil {
		return err
	}
	if q.Type == dhcpv6.QueryByLinkAddress {
		TellOneLink(cmd, value)
	}
	if f.udp {
		if err := f.checkFlagsUDP(cmd, kind, q); err != nil {
			return err
		}
	} else if cmd.Flags().Changed("source-port") {
		return errors.New("--source-port goes with --udp")
	}
	id, err := f.requestorDUID()
	if err != nil {
		return err
	}
	if f.patience <= 0 || f.rounds <= 0 || f.timeout <= 0 {
		return fmt.Errorf("--patience %v, --rounds %d, --data-timeout %v: want more than 0", f.patience, f.rounds, f.timeout)
	}
	secure, err := f.tls.Client()
	if err != nil {
		return err
	}
	cfg := requestor.Config{TLS: secure, ClientID: id, DataTimeout: f.timeout, Patience: f.patience, Rounds: f.rounds, Stream: f.stream, ReceiveBuffer: f.receiveBuffer,
		SourcePort: f.sourcePort, AcceptPartial: f.partial}
	if err := f.findServer(cmd, worksOverUDP(q.Type) && !f.tls.Use); err != nil {
		return err
	}
	cfg.Report = cli.NewAttemptTeller(cmd.ErrOrStderr()).Report
	skipped := skipReporter{stderr: cmd.ErrOrStderr()}
	var server lastServer
	cfg.Tolerant, cfg.Discarded, cfg.Server = true, skipped.reportMessage, server.setDUID
	out := newBufferedOutput(cmd.OutOrStdout(), f.stream)
	p := clientPrinter{w: out, json: f.json, skipped: &skipped}
	if q.Type == dhcpv6.QueryByAddress {
		p.askedPrefix, _ = typed.Prefix(f.given) // stays zero for a plain address
	}
	err = f.exchange(cmd.Context(), cfg, q, p.print)
	f.gotPartial, f.printed = f.partial && errors.Is(err, requestor.ErrPartialAnswer), p.clients
	skipped.printSummary()
	if flushErr := out.Flush(); err == nil {
		err = flushErr
	}
	var attempts *requestor.AttemptsError
	switch {
	case errors.As(err, &attempts) && attempts.Refused(): // each was reported when it failed
		hints := unknownRequestorHint(attempts) + notReadyHint(attempts) + notConfiguredHint(attempts, q)
		return cli.ExitStatus{Code: ExitRefused, Message: "every server answered with an error status" + hints + f.loneNodeHint(attempts)}
	case attempts != nil:
		hints := f.noAnswerHint(attempts, q.Type)
		if len(attempts.Attempts) == 1 {
			return cli.ExitStatus{Code: 1, Message: "no complete answer" + hints}
		}
		return cli.ExitStatus{Code: 1, Message: fmt.Sprintf("no complete answer after %d attempts%s", len(attempts.Attempts), hints)}
	case errors.Is(err, requestor.ErrUnwatched):
		return cli.ExitStatus{Code: ExitRefused, Message: err.Error() + "\nTo see which agent is missing, run leasehold doctor"}
	case err != nil && f.stream && p.clients > 0:
		return fmt.Errorf("incomplete after %s: %w", binding.FormatCount(p.clients, "client", "clients"), err)
	case err != nil:
		return err
	case f.stream:
		fmt.Fprintf(cmd.ErrOrStderr(), "complete: %s\n", binding.FormatCount(p.clients, "client", "clients"))
	}
	if p.clients == 0 && skipped.clients > 0 {
		return cli.ExitStatus{Code: 1, Message: "nothing found that can be read"}
	}
	if p.clients == 0 {
		return cli.ExitStatus{Code: ExitNothing, Message: "nothing found" + f.explainEmptyAnswer(cmd, q, &server)}
	}
	if p.partialHint != "" {
		fmt.Fprintf(cmd.ErrOrStderr(), "leasehold: %s\n", p.partialHint)
	}
	return nil
}

// noAnswerHint returns the possible causes if no server has given a complete answer.
func (f *QueryFlags) noAnswerHint(failed *requestor.AttemptsError, by dhcpv6.QueryType) string {
	if lone := f.loneNodeHint(failed); lone != "" { // a node has answered, so the port and the protocol are right
		return notReadyHint(failed) + lone
	}
	hints := cli.MeantPorts(f.servers) + cmp.Or(cli.WrongPort(f.servers), usualPortHint(failed)) + notReadyHint(failed)
	if f.udp {
		hints += udpSilenceHint(failed)
	} else if !f.tls.Use {
		hints += tryUDPHint(failed, by)
	}
	return hints
}

// buildQuery builds a DHCPv6 query from its type, its value and the flags.
func (f *QueryFlags) buildQuery(kind, value string) (q requestor.Query, err error) {
	if q, err = f.baseQuery(); err != nil {
		return q, err
	}
	if f.Link != "" {
		if q.LinkAddress, err = ParsePlace(f.Link); err != nil {
			return q, fmt.Errorf("--link: %w", err)
		}
	}
	switch kind {
	case "address":
		q.Type = dhcpv6.QueryByAddress
		q.Address, err = ParsePlace(value)
	case "client-id":
		q.Type = dhcpv6.QueryByClientID
		q.ClientID, err = typed.ID(value)
	case "relay-id":
		q.Type = dhcpv6.QueryByRelayID
		q.RelayID, err = typed.ID(value)
	case "link-address":
		if f.Link != "" {
			return q, errors.New("link-address takes no --link")
		}
		q.Type = dhcpv6.QueryByLinkAddress
		q.LinkAddress, err = ParsePlace(value)
	case "remote-id":
		q.Type = dhcpv6.QueryByRemoteID
		var b []byte
		if b, err = typed.RemoteID(value); err == nil {
			q.RemoteID, err = dhcpv6.ParseRemoteID(b)
		}
	default:
		return q, fmt.Errorf("query type %q: want address, client-id, relay-id, link-address or remote-id", kind)
	}
	if err != nil {
		return q, fmt.Errorf("%s: %w%s", kind, err, suggestOtherType(kind, value))
	}
	return q, nil
}

// baseQuery returns a query whose type is not set yet. The query requests the options and the relay data that the flags name.
func (f *QueryFlags) baseQuery() (q requestor.Query, err error) {
	q.RelayData = f.relayData
	for _, o := range f.options {
		if o == 0 || o > 65535 {
			return q, fmt.Errorf("--option %d: want 1 to 65535", o)
		}
		q.Options = append(q.Options, dhcpv6.OptionCode(o))
	}
	return q, nil
}

// requestorDUID returns the DUID of --requestor-id. Without that flag it returns a special DUID that tells the nodes that the query is only a test.
func (f *QueryFlags) requestorDUID() ([]byte, error) {
	if f.requestorID != "" {
		b, err := typed.ID(f.requestorID)
		if err != nil {
			return nil, fmt.Errorf("--requestor-id: %w", err)
		}
		return b, nil
	}
	return querylog.TrialDUID(), nil
}

// findServer chooses the server if --server is not set: this machine's node, or else the cluster of `leasehold dev`. It returns an error if neither
// accepts a TCP connection. If suggestUDP is set, that error suggests --udp. With --udp there is no such error, because another DHCP server may
// listen on UDP only.
func (f *QueryFlags) findServer(cmd *cobra.Command, suggestUDP bool) error {
	if f.serverChosen || cmd.Flags().Changed("server") {
		return nil
	}
	f.serverChosen = true
	own, err := cli.OwnNode()
	if err != nil {
		return err
	}
	f.servers[0] = cmp.Or(own.Leasequery, f.servers[0])
	refused := cli.Refusal(cmd.Context(), f.servers[0])
	if refused == nil {
		return nil
	}
	var dev []string
	for _, at := range cli.UsualLeasequery {
		if cli.Refusal(cmd.Context(), at) == nil {
			dev = append(dev, at)
		}
	}
	if len(dev) > 0 {
		f.servers = dev
		fmt.Fprintf(cmd.ErrOrStderr(), "leasehold: asking %s, the cluster of leasehold dev\n", dev[0])
		return nil
	}
	if f.udp {
		return nil
	}
	dhcpd := ""
	if suggestUDP {
		dhcpd = " To ask ISC dhcpd on this machine: --udp."
	}
	return fmt.Errorf("no node answers on this machine: %s: %s\nTo ask another: --server %s.%s To try a cluster on this machine: leasehold dev",
		f.servers[0], terminal.WithoutAddress(f.servers[0], refused.Error()), cmp.Or(strings.Join(cli.UsualHosts(), ","), "HOST"), dhcpd)
}
