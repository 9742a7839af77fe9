package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/query"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/internal/shell"
	"github.com/leasehold/leasehold/internal/typed"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// bindingFilter holds the flags of the bindings command.
type bindingFilter struct {
	address, clientID, relay, relayID, remoteID, mac, link, source string
	consistent, conflicts, ipv4, ipv6                              bool
}

// noBindingArgs returns an error if `leasehold bindings` has arguments. The error suggests the flag that fits the first argument.
func noBindingArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if a, err := parseAddressOrPrefix(args[0]); err == nil && a.Is4() {
		return fmt.Errorf("a value needs its flag: %s --address %v", cmd.CommandPath(), a)
	}
	meant, err := query.Guess(args[0])
	if err != nil {
		return fmt.Errorf("%q is an argument, and this command takes only flags", args[0])
	}
	flag := meant[0].Kind
	if flag == "link-address" {
		flag = "link"
	}
	return fmt.Errorf("a value needs its flag: %s --%s %s", cmd.CommandPath(), flag, shell.Word(meant[0].Value))
}

// BindingsCommand returns the command `leasehold bindings`.
func BindingsCommand() *cobra.Command {
	var call cli.AdminCall
	var f bindingFilter
	var p bindingPrinter
	c := &cobra.Command{
		Use:   "bindings",
		Short: "List or export all leases",
		Long: "List the bindings that a node holds. A binding is a lease in force: an address or prefix with its client, link, remaining\n" +
			"lifetime, when the client last spoke to its DHCP server, the source that sent it, and its relay and port. Up to 100,000\n" +
			"are sorted by address; more come in the order in which the node keeps them. To search, use `leasehold find`.\n\n" +
			"With --conflicts list where sources disagree, and which of them won.",
		Aliases:    []string{"leases"},
		SuggestFor: []string{"get", "list"},
		Args:       noBindingArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.relayIDIsName() && !f.conflicts {
				return f.runForRelayName(cmd, &call, &p)
			}
			if err := f.resolveRelayName(cmd.Context(), &call); err != nil {
				return err
			}
			if err := f.run(cmd, &call, &p); err != nil {
				return err
			}
			f.tellPartOfGroup(cmd, &call)
			return nil
		},
	}
	call.Flags(c)
	c.Flags().Lookup("timeout").DefValue = "0s"
	call.Timeout = 0
	c.Flags().StringVar(&f.address, "address", "", "only the binding of this address or delegated prefix, or the delegated prefix that contains it")
	c.Flags().StringVar(&f.clientID, "client-id", "", "only this client: its DUID, or its DHCPv4 client-id, in hex or as text:ID")
	c.Flags().StringVar(&f.mac, "mac", "", "only the IPv4 leases of this MAC address")
	c.Flags().BoolVarP(&f.ipv4, "ipv4", "4", false, "only IPv4 leases")
	c.Flags().BoolVarP(&f.ipv6, "ipv6", "6", false, "only IPv6 leases")
	c.Flags().StringVar(&f.relay, "relay", "", "only the bindings that leasehold relays counts for the relay of this name or address")
	c.Flags().StringVar(&f.relayID, "relay-id", "", "only bindings with this relay-id, in hex or as text:ID; the name of a relay is read as with --relay")
	c.Flags().StringVar(&f.remoteID, "remote-id", "", "only bindings with this remote-id, ENTERPRISE:HEX; with -4, hex or else text")
	c.Flags().StringVar(&f.link, "link", "", "only bindings on the link of this address or prefix, or on the links of this name")
	c.Flags().StringVar(&f.source, "source", "", "only bindings of this source")
	c.Flags().BoolVar(&f.consistent, "consistent", true, "first wait until the node has everything that was acknowledged")
	c.Flags().BoolVar(&f.conflicts, "conflicts", false, "only bindings on which sources disagree, with the entries that lost")
	c.Flags().BoolVar(&p.asCSV, "csv", false, "print CSV, for a spreadsheet")
	c.Flags().BoolVar(&p.relayData, "relay-data", false, "with --json: add sender and relays, as feed push reads them")
	c.MarkFlagsMutuallyExclusive("csv", "json")
	c.MarkFlagsMutuallyExclusive("ipv4", "ipv6")
	c.MarkFlagsMutuallyExclusive("mac", "ipv6")
	c.MarkFlagsMutuallyExclusive("csv", "conflicts")
	c.MarkFlagsMutuallyExclusive("relay", "conflicts")
	c.MarkFlagsMutuallyExclusive("relay", "relay-id")
	return c
}

// run asks the nodes, and prints the list.
func (f *bindingFilter) run(cmd *cobra.Command, call *cli.AdminCall, p *bindingPrinter) error {
	var requests []*adminv1.ListBindingsRequest
	for _, reading := range f.interpretations() {
		req, err := reading.request()
		if err != nil {
			return err
		}
		req.RelayChains = !call.JSON || p.relayData
		requests = append(requests, req)
	}
	if f.conflicts {
		return f.listConflicts(cmd, call)
	}
	if strings.Contains(f.link, ":") && f.linkName() == "" {
		query.TellOneLink(cmd, f.link)
	}
	p.json = call.JSON
	noLeader := false
	err := call.Ask(cmd.Context(), func(ctx context.Context, conn grpc.ClientConnInterface) error {
		err := f.list(ctx, cmd, conn, requests, p)
		noLeader = noLeader || cli.NoLeader(err)
		return err
	})
	if err != nil && noLeader {
		return fmt.Errorf("%w\n--consistent=false lists what one node has; new leases may be missing", err)
	}
	return err
}

// list prints the answer to the first request that finds something.
func (f *bindingFilter) list(ctx context.Context, cmd *cobra.Command, conn grpc.ClientConnInterface, requests []*adminv1.ListBindingsRequest, p *bindingPrinter) (err error) {
	var links []string
	if name := f.linkName(); name != "" {
		if links, err = findNamedLinks(ctx, conn, name); err != nil {
			return err
		}
	}
	admin := adminv1.NewAdminClient(conn)
	p.begin(ctx, conn, cmd.OutOrStdout())
	for _, req := range requests {
		if listed, err := listBindings(ctx, admin, req, links, p); err != nil || listed > 0 {
			return err
		}
	}
	if strings.Contains(f.address, "/") {
		terminal.Fprintf(cmd.ErrOrStderr(), "leasehold: no binding has the first address of %s. For all on that link: %s --link %s\n", f.address, cmd.CommandPath(), shell.Word(f.address))
	}
	warnOfUnknownSource(ctx, admin, f.source, cmd.ErrOrStderr())
	return nil
}

func (f *bindingFilter) request() (*adminv1.ListBindingsRequest, error) {
	req := &adminv1.ListBindingsRequest{Source: f.source, Consistent: f.consistent}
	if f.link != "" && f.linkName() == "" {
		a, err := parseAddressOrPrefix(f.link)
		if err != nil {
			return nil, fmt.Errorf("--link: %w", err)
		}
		req.Link = a.String()
	}
	if f.address != "" {
		a, err := parseAddressOrPrefix(f.address)
		if err != nil {
			return nil, fmt.Errorf("--address: %w", err)
		}
		req.Address = a.AsSlice()
	}
	var err error
	if req.Duid, err = typed.ID(f.clientID); err != nil {
		return nil, fmt.Errorf("--client-id: %w", err)
	}
	if req.RelayId, err = typed.ID(f.relayID); err != nil {
		return nil, fmt.Errorf("--relay-id: %w", err)
	}
	if f.relay != "" {
		req.RelayId, req.RelayByName = []byte(typed.Trim(f.relay)), true
	}
	if req.Mac, err = typed.MAC(f.mac); err != nil && f.mac != "" {
		return nil, fmt.Errorf("--mac: %w", err)
	}
	parseRemoteID := typed.RemoteID
	if f.ipv4 || f.mac != "" || !f.ipv6 && strings.HasPrefix(f.remoteID, typed.TextMark) {
		req.IpVersion, parseRemoteID = 4, typed.ID
	} else if f.ipv6 {
		req.IpVersion = 6
	}
	if f.remoteID != "" {
		if req.RemoteId, err = parseRemoteID(f.remoteID); err != nil {
			return nil, fmt.Errorf("--remote-id: %w", err)
		}
	}
	return req, nil
}

// parseAddressOrPrefix parses an IPv4 or IPv6 address or prefix. For a prefix it returns the address before the slash.
func parseAddressOrPrefix(s string) (netip.Addr, error) {
	address, _, _ := strings.Cut(s, "/")
	if a, err := typed.Address(address); err == nil && a.Is4() {
		return a, nil
	}
	return query.ParsePlace(s)
}

// interpretations returns one filter for each possible meaning of the flags, the most likely first. There may be two, because a DHCPv4 id can be
// read as hex or as text. Only the first id flag that is set is considered, because a node accepts only one id in a request.
func (f bindingFilter) interpretations() (all []bindingFilter) {
	for _, id := range []*string{&f.clientID, &f.relayID, &f.remoteID} {
		if *id != "" && f.ipv4 {
			for _, *id = range typed.Readings(*id) {
				all = append(all, f)
			}
			return all
		}
	}
	return []bindingFilter{f}
}

// maxSorted is the maximum number of bindings that are sorted by address. Sorting that many takes about 50 MB. A longer list is printed as it arrives.
const maxSorted = 100_000

// listBindings prints the bindings that a node returns, and returns their number.
func listBindings(ctx context.Context, admin adminv1.AdminClient, req *adminv1.ListBindingsRequest, links []string, p *bindingPrinter) (listed int, err error) {
	receive := openBindings(ctx, admin, req, links)
	if req.GetRelayByName() {
		if err := awaitRelayByName(receive); err != nil {
			return 0, err
		}
	}
	var held []*adminv1.Binding
	for {
		r, err := receive()
		switch ended := errors.Is(err, io.EOF); {
		case ended && listed <= maxSorted:
			slices.SortStableFunc(held, func(a, b *adminv1.Binding) int { return prefixOf(a).Compare(prefixOf(b)) })
			return listed, cmp.Or(p.print(held), p.flush())
		case ended:
			return listed, p.flush()
		case err != nil && listed > maxSorted: // do not ask another node: it would repeat what is already printed
			if p.json { // print invalid JSON, so that no program takes the list for complete
				_, _ = p.w.WriteString("{")
			}
			_ = p.flush() // the interruption is reported
			return listed, fmt.Errorf("%w: %w", cli.ErrInterrupted, cli.CallError{Err: err})
		case err != nil:
			return listed, err
		}
		if req.GetIpVersion() == 4 && slices.ContainsFunc(r.GetBindings(), func(b *adminv1.Binding) bool { return b.GetIpv4() == nil }) {
			return listed, status.Error(codes.Unavailable, "its version has no IPv4 leases: upgrade it")
		}
		listed += len(r.GetBindings())
		if held = append(held, r.GetBindings()...); listed <= maxSorted {
			continue
		}
		if err := p.print(held); err != nil {
			return listed, err
		}
		held = nil
	}
}

// prefixOf returns the prefix of a binding. An address becomes a prefix of full length.
func prefixOf(b *adminv1.Binding) netip.Prefix {
	if b.GetPrefix() != "" {
		p, _ := netip.ParsePrefix(b.GetPrefix()) // nodes send only valid prefixes
		return p
	}
	a, _ := netip.ParseAddr(b.GetAddress())
	return netip.PrefixFrom(a, a.BitLen())
}

// warnOfUnknownSource prints a warning if the cluster has no source with the given name. The warning lists the existing sources.
func warnOfUnknownSource(ctx context.Context, admin adminv1.AdminClient, name string, to io.Writer) {
	if name == "" {
		return
	}
	r, err := admin.Sources(ctx, &adminv1.SourcesRequest{})
	if err != nil {
		return // the warning is optional, so the error is ignored
	}
	var names []string
	for _, s := range r.GetSources() {
		if s.GetName() == name {
			return
		}
		names = append(names, s.GetName())
	}
	there := "none has fed the cluster yet"
	if len(names) > 0 {
		there = "there are " + strings.Join(names, ", ")
	}
	terminal.Fprintf(to, "leasehold: no source is called %q; %s\n", name, there)
}
