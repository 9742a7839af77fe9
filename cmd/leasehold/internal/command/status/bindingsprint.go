package status

import (
	"bufio"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/safejson"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// bindingPrinter prints a list of bindings as text, JSON or CSV.
type bindingPrinter struct {
	json, asCSV, relayData bool

	w     *bufio.Writer
	csv   *cli.CSV // nil until the header is written
	names *clientinfo.RelayNames
}

// policyTimeout limits the wait for the policy, which has the names of relays. Reading the policy needs a leader, but listing bindings must
// work without one.
const policyTimeout = time.Second

// begin prepares to print the list from one node. Unless the output is JSON, it fetches the names of the relays.
func (p *bindingPrinter) begin(ctx context.Context, conn grpc.ClientConnInterface, out io.Writer) {
	p.w, p.names = bufio.NewWriterSize(out, 1<<16), &clientinfo.RelayNames{}
	if p.json {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, policyTimeout)
	defer cancel()
	if policy, err := getPolicy(ctx, conn); err == nil {
		p.names = clientinfo.NewRelayNames(policy) // otherwise relays have only their addresses
	}
}

func (p *bindingPrinter) print(list []*adminv1.Binding) (err error) {
	if p.asCSV && p.csv == nil {
		p.csv = cli.NewCSV(p.w)
		err = p.csv.Write("address", "prefix", "duid", "iaid", "link", "preferred", "valid", "last_transaction", "source",
			"relay_name", "relay_address", "interface_id", "remote_id")
	}
	enc := safejson.NewEncoder(p.w)
	for i := 0; i < len(list) && err == nil; i++ {
		switch b := list[i]; {
		case !p.json:
			err = p.printOne(b)
		case prefixOf(b).Addr().Is4():
			err = enc.Encode(binding4JSON(b))
		default:
			err = enc.Encode(bindingJSON(b))
		}
	}
	if err != nil {
		return fmt.Errorf("write binding: %w", err)
	}
	return nil
}

func (p *bindingPrinter) printOne(b *adminv1.Binding) error {
	path := clientinfo.PathOf(b, p.names.Of(b))
	name, address := path.Relay()
	port, remoteID := path.Line()
	duid, since := binding.FormatDUID(b.GetDuid()), time.UnixMilli(b.GetLastTransactionMs()).UTC().Format(time.RFC3339)
	client := fmt.Sprintf("client %s  iaid %d", duid, b.GetIaid())
	if l := b.GetIpv4(); l != nil {
		duid = clientinfo.NameOf(l) // IPv4 uses the same CSV columns as IPv6
		client = "client " + duid
	}
	if p.asCSV {
		return p.csv.Write(b.GetAddress(), b.GetPrefix(), duid, fmt.Sprint(b.GetIaid()), b.GetLink(), fmt.Sprint(b.GetPreferred()),
			fmt.Sprint(b.GetValid()), since, b.GetSource(), name, address, port, remoteID)
	}
	var relay strings.Builder
	for _, part := range [][2]string{{"relay", cmp.Or(name, address)}, {"port", port}, {"remote-id", remoteID}} {
		if part[1] != "" {
			relay.WriteString("  " + part[0] + " " + part[1])
		}
	}
	_, err := terminal.Fprintf(p.w, "%-40s %s  link %s  valid %s of %s  since %s  %s%s\n", cmp.Or(b.GetAddress(), b.GetPrefix()), client,
		b.GetLink(), terminal.Lifetime(b.GetRemainingValid(), b.GetOverdue()), terminal.Seconds(b.GetValid()), since, b.GetSource(), relay.String())
	return err
}

func (p *bindingPrinter) flush() error {
	if p.csv != nil {
		if err := p.csv.Flush(); err != nil {
			return err
		}
	}
	return p.w.Flush()
}

// bindingObject is a line of `bindings --json`. `feed push` reads such lines, and its released versions refuse unknown keys. So add only
// keys that `feed push` already knows.
type bindingObject struct {
	Address         string `json:"address,omitempty"`
	Prefix          string `json:"prefix,omitempty"`
	DUID            string `json:"duid"`
	IAID            uint32 `json:"iaid"`
	Link            string `json:"link"`
	Preferred       uint32 `json:"preferred"`
	Valid           uint32 `json:"valid"`
	LastTransaction int64  `json:"last_transaction"`
	State           string `json:"state"`
	Source          string `json:"source"`
	Temporary       bool   `json:"temporary,omitempty"`

	Sender netip.Addr         `json:"sender,omitzero"`
	Relays []clientinfo.Level `json:"relays,omitempty"`
}

func bindingJSON(b *adminv1.Binding) bindingObject {
	o := bindingObject{
		Address: b.GetAddress(), Prefix: b.GetPrefix(), DUID: binding.FormatDUID(b.GetDuid()), IAID: b.GetIaid(), Link: b.GetLink(),
		Preferred: b.GetPreferred(), Valid: b.GetValid(), LastTransaction: binding.Time(b.GetLastTransactionMs()).Seconds(), State: b.GetState(),
		Source: b.GetSource(), Temporary: b.GetTemporary(),
	}
	if r := clientinfo.RelayDataOf(b.GetRelayChain()); r != nil {
		o.Sender, o.Relays = r.Peer, r.Levels
	}
	return o
}

// binding4Object is a line of `bindings --json` for an IPv4 lease. As in bindingObject, add only keys that `feed push` already knows.
type binding4Object struct {
	Address         string `json:"address"`
	MAC             string `json:"mac,omitempty"`
	HardwareType    uint32 `json:"hardware_type,omitempty"`
	ClientID        string `json:"client_id,omitempty"`
	Link            string `json:"link"`
	Valid           uint32 `json:"valid"`
	LastTransaction int64  `json:"last_transaction"`
	State           string `json:"state"`
	Source          string `json:"source"`
	RelayAgentInfo  string `json:"relay_agent_info,omitempty"`
	HostName        string `json:"host_name,omitempty"`
	VendorClass     string `json:"vendor_class,omitempty"`
}

func binding4JSON(b *adminv1.Binding) binding4Object {
	l := b.GetIpv4()
	return binding4Object{
		Address: b.GetAddress(), MAC: binding.FormatDUID(l.GetHardwareAddress()), HardwareType: l.GetHardwareType(), ClientID: binding.FormatDUID(l.GetClientId()),
		Link: b.GetLink(), Valid: b.GetValid(), LastTransaction: binding.Time(b.GetLastTransactionMs()).Seconds(), State: b.GetState(), Source: b.GetSource(),
		RelayAgentInfo: hex.EncodeToString(l.GetRelayAgentInfo()), HostName: string(l.GetHostName()), VendorClass: string(l.GetVendorClass()),
	}
}
