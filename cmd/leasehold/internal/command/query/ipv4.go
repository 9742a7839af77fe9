package query

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/requestor4"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/internal/shell"
	"github.com/leasehold/leasehold/internal/typed"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// parseIPv4Args returns the type and the value of a DHCPv4 query. ok reports whether the command line asks for such a query.
func (f *QueryFlags) parseIPv4Args(args []string) (kind, value string, ok bool) {
	value = args[len(args)-1]
	place, _ := typed.AddressOrPrefix(value)
	switch a := place.Addr(); {
	case args[0] == "all", args[0] == "mac":
		return args[0], strings.Join(args[1:], ""), true
	case len(args) == 2:
		return args[0], value, f.ipv4 || args[0] == "address" && a.Is4()
	case a.Is4():
		return "address", value, true
	case isMAC(value):
		return "mac", value, f.ipv4
	}
	return "", value, f.ipv4
}

// buildQueryIPv4 builds a DHCPv4 query from its type, its value and the flags.
func (f *QueryFlags) buildQueryIPv4(cmd *cobra.Command, kind, value string) (q requestor4.Query, err error) {
	switch kind {
	case "address":
		if q.Address, err = typed.Address(value); err == nil && (!q.Address.Is4() || q.Address.IsUnspecified()) {
			err = fmt.Errorf("%q is not the IPv4 address of a client", value)
		}
	case "mac":
		if q.MAC, err = typed.MAC(value); err != nil || strings.Trim(string(q.MAC), "\x00") == "" {
			err = fmt.Errorf("%q: want a MAC address, such as 02:00:5e:00:53:01", value)
		}
	case "client-id":
		q.ClientID, err = parseIDIPv4(value)
	case "remote-id":
		q.RemoteID, err = parseIDIPv4(value)
	case "relay-id":
		q.RelayID, err = parseIDIPv4(value)
	case "all":
		if value != "" {
			err = fmt.Errorf("%q is one argument too many%s", value, suggestServerFlag(cmd, value, "all"))
		}
	default:
		return q, errors.New("for IPv4 want an address, all, or one of mac, client-id, remote-id and relay-id with a value")
	}
	if err != nil {
		return q, fmt.Errorf("%s: %w", kind, err)
	}
	q.Trial, q.Options = true, []dhcpv4.OptionCode{dhcpv4.OptionLeaseTime, dhcpv4.OptionLastTransaction, dhcpv4.OptionClientID,
		dhcpv4.OptionHostName, dhcpv4.OptionVendorClass, dhcpv4.OptionRelayAgentInfo, dhcpv4.OptionAssociatedIP}
	if f.tcp {
		q.Options[len(q.Options)-1] = dhcpv4.OptionState // RFC 6926 5 has no associated addresses
	}
	for _, o := range f.options {
		if o == 0 || o > 254 {
			return q, fmt.Errorf("--option %d: want 1 to 254 for IPv4", o)
		}
		if !slices.Contains(q.Options, dhcpv4.OptionCode(o)) {
			q.Options = append(q.Options, dhcpv4.OptionCode(o))
		}
	}
	return q, nil
}

// parseIDIPv4 parses an id, and checks that it fits into a DHCPv4 option.
func parseIDIPv4(value string) ([]byte, error) {
	id, err := typed.ID(value)
	if err == nil && (len(id) == 0 || len(id) > binding.MaxOption4) {
		return nil, fmt.Errorf("has %d octets, want 1 to %d", len(id), binding.MaxOption4)
	}
	return id, err
}

// checkFlagsIPv4 chooses UDP or TCP, and returns an error if a flag does not fit that transport.
func (f *QueryFlags) checkFlagsIPv4(cmd *cobra.Command, kind string) error {
	bulkOnly := kind == "relay-id" || kind == "all"
	switch {
	case f.udp && bulkOnly:
		return fmt.Errorf("%s needs TCP (RFC 6926): leave --udp out", kind)
	case f.tcp && kind == "address":
		return errors.New("a query by an IPv4 address needs UDP (RFC 6926 8.2): leave --tcp out")
	case f.patience <= 0 || f.rounds <= 0 || f.timeout <= 0:
		return fmt.Errorf("--patience %v, --rounds %d, --data-timeout %v: want more than 0", f.patience, f.rounds, f.timeout)
	case f.tls.Use:
		return errors.New("--tls goes with IPv6: DHCPv4 leasequery has no TLS")
	case f.sourcePort < 0 || f.sourcePort > 65535:
		return fmt.Errorf("--source-port %d: want 0 to 65535", f.sourcePort)
	}
	f.tcp = f.tcp || bulkOnly
	with := map[string][]string{"IPv6": {"link", "requestor-id"}, "--tcp": {"stream", "partial", "patience", "rounds", "data-timeout", "receive-buffer"}}
	if f.tcp {
		with["--tcp"], with["UDP"] = nil, []string{"source-port"}
	}
	for _, other := range []string{"IPv6", "--tcp", "UDP"} {
		if i := slices.IndexFunc(with[other], cmd.Flags().Changed); i >= 0 {
			return fmt.Errorf("--%s goes with %s", with[other][i], other)
		}
	}
	if !cmd.Flags().Changed("source-port") {
		f.sourcePort = 0
	}
	return nil
}

// findServerIPv4 chooses the DHCPv4 server if --server is not set: this machine's node, or else the cluster of `leasehold dev`.
func (f *QueryFlags) findServerIPv4(cmd *cobra.Command) error {
	if cmd.Flags().Changed("server") {
		return nil
	}
	own, err := cli.OwnNode()
	if f.servers = []string{own.LeasequeryIPv4}; err != nil || own.LeasequeryIPv4 != "" {
		return err
	}
	f.servers = slices.DeleteFunc(slices.Clone(cli.UsualLeasequeryIPv4), func(at string) bool { return cli.Refusal(cmd.Context(), at) != nil })
	if len(f.servers) == 0 {
		return errors.New("no node on this machine answers DHCPv4 leasequery: a node needs leasequery.listen_ipv4 for that\n" +
			"To ask another server: --server HOST. To try a cluster on this machine: leasehold dev --sample")
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "leasehold: asking %s, the cluster of leasehold dev\n", f.servers[0])
	return nil
}

// runQueryIPv4 sends a DHCPv4 query and prints the answer. An id such as a telephone number can be read as hex or as text. Such an id is sent as
// hex first, and as text if that finds nothing.
func (f *QueryFlags) runQueryIPv4(cmd *cobra.Command, kind, value string) error {
	if err := f.checkFlagsIPv4(cmd, kind); err != nil {
		return err
	}
	if !strings.HasSuffix(kind, "-id") {
		return f.exchangeIPv4(cmd, kind, value)
	}
	readings := typed.Readings(value)
	if readings[0] != value {
		fmt.Fprintf(cmd.ErrOrStderr(), "leasehold: %q is not hex, so it is taken as text: %[1]x\n", value)
	}
	err := f.exchangeIPv4(cmd, kind, readings[0])
	status, ok := errors.AsType[cli.ExitStatus](err)
	if !ok || len(readings) == 1 {
		return err
	}
	if status.Code != ExitNothing && (!f.gotPartial || f.printed > 0) {
		fmt.Fprintf(cmd.ErrOrStderr(), "leasehold: %q was taken as hex. If it is text, write %s\n", value, shell.Word(readings[1]))
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "leasehold: no lease has %q as hex, so it is taken as text: %[1]x\n", value)
	return f.exchangeIPv4(cmd, kind, readings[1])
}

// exchangeIPv4 sends one query, and prints its answer.
func (f *QueryFlags) exchangeIPv4(cmd *cobra.Command, kind, value string) error {
	q, err := f.buildQueryIPv4(cmd, kind, value)
	if err == nil {
		err = f.findServerIPv4(cmd)
	}
	if err != nil {
		return err
	}
	cfg := requestor.Config{DataTimeout: f.timeout, Patience: f.patience, Rounds: f.rounds, Stream: f.stream, ReceiveBuffer: f.receiveBuffer,
		SourcePort: f.sourcePort, AcceptPartial: f.partial, Report: cli.NewAttemptTeller(cmd.ErrOrStderr()).Report}
	out, exchange := newBufferedOutput(cmd.OutOrStdout(), f.stream), requestor4.QueryUDP
	if f.tcp {
		exchange = requestor4.QueryTCP
	}
	p := leasePrinter{w: out, json: f.json, printFree: f.tcp, options: f.options}
	err = exchange(cmd.Context(), f.servers, cfg, q, p.print)
	f.gotPartial, f.printed = f.partial && errors.Is(err, requestor.ErrPartialAnswer), p.printed
	if flushErr := out.Flush(); err == nil {
		err = flushErr
	}
	attempts, _ := errors.AsType[*requestor.AttemptsError](err)
	switch count := binding.FormatCount(p.printed, "address", "addresses"); {
	case attempts != nil && attempts.Refused():
		return cli.ExitStatus{Code: ExitRefused, Message: "every server answered with an error status" + unknownRequestorHint(attempts) + f.loneNodeHint(attempts)}
	case attempts != nil:
		return cli.ExitStatus{Code: 1, Message: "no complete answer" + cmp.Or(f.loneNodeHint(attempts), f.noAnswerHintIPv4(attempts))}
	case err != nil && p.printed > 0:
		return fmt.Errorf("incomplete after %s: %w", count, err)
	case err != nil:
		return err
	case f.stream:
		fmt.Fprintf(cmd.ErrOrStderr(), "complete: %s\n", count)
	}
	if p.printed == 0 {
		return cli.ExitStatus{Code: ExitNothing, Message: "nothing found" + explainNegativeAnswer(p.negative, kind)}
	}
	return nil
}

// explainNegativeAnswer explains a negative answer over UDP.
func explainNegativeAnswer(answer dhcpv4.MessageType, kind string) string {
	switch {
	case answer == 0:
		return ""
	case kind != "address":
		return fmt.Sprintf(": %v", answer)
	case answer == dhcpv4.MessageLeaseUnassigned:
		return fmt.Sprintf(": %v: the address is in a pool, and has no lease", answer)
	}
	return fmt.Sprintf(": %v: the address is in no pool that the server knows, or its policy hides it from this machine", answer)
}

// noAnswerHintIPv4 returns the possible causes if no server has answered.
func (f *QueryFlags) noAnswerHintIPv4(failed *requestor.AttemptsError) (advice string) {
	switch {
	case errors.Is(failed, syscall.ECONNREFUSED) && f.tcp:
		advice = "\nA node answers only if leasequery.listen_ipv4 is set. ISC dhcpd answers only over UDP"
	case errors.Is(failed, syscall.ECONNREFUSED):
		advice = "\nA node answers only if leasequery.listen_ipv4 is set"
	case errors.Is(failed, requestor.ErrSilent) && !f.tcp:
		advice = "\nOver UDP servers do not say why they are silent. A node is if the policy does not allow the query, if it is not ready, or if it may\n" +
			"have missed a lease: `leasehold relays` and `leasehold status` show which. ISC dhcpd needs `allow leasequery;`, and Kea this\n" +
			"machine among its requesters. A firewall or NAT may also stop the answer, which goes to the address that this machine has"
	}
	switch {
	case !errors.Is(failed, requestor4.ErrRelayPort):
	case errors.Is(failed, syscall.EADDRINUSE):
		advice += "\nISC dhcpd answers only to port 67, which another program has here: ask from a machine without a DHCP server or relay"
	default:
		advice += "\nISC dhcpd answers only to port 67: to listen there, run this command as root or with CAP_NET_BIND_SERVICE"
	}
	return advice + notReadyHint(failed)
}
