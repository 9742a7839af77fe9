package status

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/search"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// bindingPrinter prints a list of bindings for people, as JSON or as CSV.
type bindingPrinter struct {
	json, asCSV, relayData bool

	w     *bufio.Writer
	csv   *cli.CSV // nil until the header is written
	names *search.RelayNames
}

// policyWait is how long a list waits for the names of relays. Only a leader has the policy, and a list needs none.
const policyWait = time.Second

// begin prepares for the list of one node.
func (p *bindingPrinter) begin(ctx context.Context, conn grpc.ClientConnInterface, out io.Writer) {
	p.w, p.names = bufio.NewWriterSize(out, 1<<16), &search.RelayNames{}
	if p.json {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, policyWait)
	defer cancel()
	var policy config.Policy
	if r, err := adminv1.NewPolicyClient(conn).Get(ctx, &adminv1.GetPolicyRequest{}); err == nil && json.Unmarshal(r.GetPolicy(), &policy) == nil {
		p.names = search.NewRelayNames(policy) // otherwise relays have only their addresses
	}
}

func (p *bindingPrinter) print(list []*adminv1.Binding) (err error) {
	if p.asCSV && p.csv == nil {
		p.csv = cli.NewCSV(p.w)
		err = p.csv.Write("address", "prefix", "duid", "iaid", "link", "preferred", "valid", "last_transaction", "source",
			"relay_name", "relay_address", "interface_id", "remote_id")
	}
	enc := json.NewEncoder(p.w)
	for i := 0; i < len(list) && err == nil; i++ {
		if p.json {
			err = enc.Encode(bindingJSON(list[i]))
		} else {
			err = p.printOne(list[i])
		}
	}
	if err != nil {
		return fmt.Errorf("write binding: %w", err)
	}
	return nil
}

func (p *bindingPrinter) printOne(b *adminv1.Binding) error {
	path := search.PathOf(b.GetRelayChain(), p.names.Of(b.GetRelayChain()))
	name, address := path.Relay()
	port, remoteID := path.Line()
	duid, since := binding.FormatDUID(b.GetDuid()), time.UnixMilli(b.GetLastTransactionMs()).UTC().Format(time.RFC3339)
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
	_, err := cli.Fprintf(p.w, "%-40s client %s  iaid %d  link %s  valid %s of %s  since %s  %s%s\n", cmp.Or(b.GetAddress(), b.GetPrefix()), duid,
		b.GetIaid(), b.GetLink(), cli.Seconds(b.GetRemainingValid()), cli.Seconds(b.GetValid()), since, b.GetSource(), relay.String())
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

// bindingObject is a line of `bindings --json`. `feed push` reads such lines and refuses keys that it does not know, also in the
// versions that are released: so only its keys may be added.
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

	Sender netip.Addr     `json:"sender,omitzero"`
	Relays []search.Level `json:"relays,omitempty"`
}

func bindingJSON(b *adminv1.Binding) bindingObject {
	o := bindingObject{
		Address: b.GetAddress(), Prefix: b.GetPrefix(), DUID: binding.FormatDUID(b.GetDuid()), IAID: b.GetIaid(), Link: b.GetLink(),
		Preferred: b.GetPreferred(), Valid: b.GetValid(), LastTransaction: binding.Time(b.GetLastTransactionMs()).Seconds(), State: b.GetState(),
		Source: b.GetSource(), Temporary: b.GetTemporary(),
	}
	if r := search.RelayDataOf(b.GetRelayChain()); r != nil {
		o.Sender, o.Relays = r.Peer, r.Levels
	}
	return o
}
