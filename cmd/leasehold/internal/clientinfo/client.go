package clientinfo

import (
	"cmp"
	"encoding/hex"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Client is a DHCP client as people and programs see it: one line of `leasehold find --json`. It has the fields of `leasehold query --json`.
// Its texts have no control or direction characters. Times are seconds since 1970.
type Client struct {
	DUID            string   `json:"duid,omitempty"` // a DHCPv4 client has none
	IPv4            *Client4 `json:"ipv4,omitempty"`
	Matched         string   `json:"matched"`
	HostName        string   `json:"host_name,omitempty"`
	MACs            []MAC    `json:"macs"` // the most reliable first
	Link            string   `json:"link"`
	LinkName        string   `json:"link_name,omitempty"`
	LinkLabels      []string `json:"link_labels"`
	LastTransaction int64    `json:"last_transaction_seconds"` // seconds ago

	Addresses []Lease    `json:"addresses"`
	Prefixes  []Lease    `json:"prefixes"`
	Ended     []End      `json:"ended"`
	LeftOut   uint32     `json:"left_out,omitempty"` // leases and ends beyond the limit
	Conflicts []Conflict `json:"conflicts"`
	Related   []Related  `json:"related,omitempty"`

	// These fields come from the newest lease that has a value for them.
	Options []Option   `json:"options"`
	Relay   *RelayData `json:"relay,omitempty"`
	Path    Path       `json:"path"`

	StaleSeconds *int64 `json:"stale_seconds,omitempty"` // the age of a copy that no leader has confirmed
	CutShort     bool   `json:"cut_short,omitempty"`     // other clients may match, too
}

// Client4 is what only a DHCPv4 client has, from its newest lease. Octets are in hex.
type Client4 struct {
	Name           string `json:"-"` // the hardware address, or else the client-id
	HardwareType   uint32 `json:"hardware_type,omitempty"`
	ClientID       string `json:"client_id,omitempty"`
	VendorClass    string `json:"vendor_class,omitempty"`
	RelayAgentInfo string `json:"relay_agent_info,omitempty"`
}

// Related is a client of the other family that seems to be the same customer. It is in the answer, too.
type Related struct {
	Client  string   `json:"client"` // the result of Client.ID for that client
	Link    string   `json:"link"`
	Leases  []string `json:"leases"` // its prefixes and addresses in force
	Reasons []string `json:"reasons"`

	index int // the position of the related client in the answer's list of clients
}

// ID returns the identifier of the client on its link: its DUID, or for IPv4 its hardware address or else its client-id.
func (c Client) ID() string {
	if c.IPv4 != nil {
		return c.IPv4.Name
	}
	return c.DUID
}

// InForce returns the client's prefixes and addresses.
func (c Client) InForce() []Lease { return slices.Concat(c.Prefixes, c.Addresses) }

// Leases lists the client's prefixes and addresses in force.
func (c Client) Leases() []string {
	list := []string{}
	for _, l := range c.InForce() {
		list = append(list, l.Address+l.Prefix)
	}
	return list
}

// OnlyRelated reports whether the client is in the answer only because it belongs to another one.
func (c Client) OnlyRelated() bool { return c.Matched == MatchedRelated }

// MAC is a MAC address of a client.
type MAC struct {
	Address string   `json:"address"`
	Origins []string `json:"origins"` // relay (option 79), duid, peer-address; for IPv4, lease
}

// Lease is a lease in force. Its lifetimes are the remaining seconds.
type Lease struct {
	Address   string `json:"address,omitempty"`
	Prefix    string `json:"prefix,omitempty"`
	Preferred uint32 `json:"preferred"`
	Valid     uint32 `json:"valid"`
	IAID      uint32 `json:"iaid"`
	Renewed   int64  `json:"last_transaction"`
	Source    string `json:"source"`
	Path      Path   `json:"path,omitempty"`    // set only if it differs from the client's path
	Overdue   bool   `json:"overdue,omitempty"` // it has run out, and is kept because its source may have renewed it
	Through   Path   `json:"-"`                 // the relays that this lease came through; unlike the field Path, Through is set even if it equals the client's path
}

// End is a lease that has ended lately.
type End struct {
	Address string `json:"address,omitempty"`
	Prefix  string `json:"prefix,omitempty"`
	Reason  string `json:"reason"`
	Time    int64  `json:"time"`
	Source  string `json:"source"`
	Path    Path   `json:"path,omitempty"` // set only if it differed from the client's path
}

// Why says the reason of the end in words.
func (e End) Why() string {
	return cmp.Or(map[string]string{
		binding.Expired.String():    "the client did not renew it in time",
		binding.Released.String():   "the client gave it back",
		binding.Declined.String():   "the client found the address in use",
		binding.Deleted.String():    "it was removed at its source, or by `leasehold sources forget`",
		binding.Reassigned.String(): "another client got it",
		binding.Swept.String():      "its source sent all leases again, without this one",
		binding.Moved.String():      "the client has it on another link or port now",
	}[e.Reason], e.Reason)
}

// Conflict is an address or a prefix about which two sources disagree.
type Conflict struct {
	Address    string `json:"address,omitempty"`
	Prefix     string `json:"prefix,omitempty"`
	Kind       string `json:"kind"`
	WonSource  string `json:"won_source"`
	WonDUID    string `json:"won_duid"`
	LostSource string `json:"lost_source"`
	LostDUID   string `json:"lost_duid"`
}

// Option is a DHCPv6 option with its value in hex.
type Option struct {
	Code uint16 `json:"code"`
	Data string `json:"data"`
}

// RelayData is a relay chain as the DHCP server received it.
type RelayData struct {
	Peer   netip.Addr `json:"peer"`
	Levels []Level    `json:"levels"` // outermost first
}

// Level is one Relay-forward message.
type Level struct {
	HopCount uint8      `json:"hop_count"`
	Link     netip.Addr `json:"link"`
	Peer     netip.Addr `json:"peer"`
	Options  []Option   `json:"options"`
}

// Present returns the clients of an answer.
func Present(r *adminv1.FindResponse) []Client {
	list := make([]Client, len(r.GetClients()))
	for i, found := range r.GetClients() {
		list[i] = presentClient(found, binding.Time(r.GetNowMs()))
		list[i].CutShort = r.GetCutShort() != ""
		if r.GetStale() {
			list[i].StaleSeconds = new(r.GetAgeMs() / 1000)
		}
	}
	for i, found := range r.GetClients() {
		for _, x := range found.GetRelated() {
			if int(x.GetClient()) < len(list) {
				other := list[x.GetClient()]
				list[i].Related = append(list[i].Related, Related{other.ID(), other.Link, other.Leases(), x.GetReasons(), int(x.GetClient())})
			}
		}
	}
	return list
}

func presentClient(found *adminv1.FoundClient, now binding.Time) Client {
	c := Client{
		DUID: binding.FormatDUID(found.GetDuid()), Matched: found.GetMatched(), Link: found.GetLink(), LinkName: terminal.Text(found.GetLinkName()), LeftOut: found.GetLeftOut(),
		MACs: []MAC{}, LinkLabels: []string{}, Addresses: []Lease{}, Prefixes: []Lease{}, Ended: []End{}, Conflicts: []Conflict{}, Path: Path{},
	}
	var options []byte
	var last binding.Time
	for _, l := range found.GetLeases() {
		last = max(last, binding.Time(l.GetBinding().GetLastTransactionMs()))
		if len(options) == 0 {
			options = l.GetOptions()
		}
		c.addLease(l)
	}
	c.LastTransaction = max(0, int64(now.Sub(last).Seconds()))
	c.Options, c.HostName = optionsOf(options), terminal.Text(string(AppendHostName(nil, FindOption(options, dhcpv6.OptionClientFQDN))))
	c.addMACs(found)
	if leases := found.GetLeases(); len(leases) > 0 && leases[0].GetBinding().GetIpv4() != nil {
		c.addIPv4Fields(leases[0].GetBinding().GetIpv4())
	}
	for _, label := range found.GetLinkLabels() {
		c.LinkLabels = append(c.LinkLabels, terminal.Text(label))
	}
	for _, x := range found.GetConflicts() {
		c.Conflicts = append(c.Conflicts, Conflict{
			Address: x.GetAddress(), Prefix: x.GetPrefix(), Kind: x.GetKind(),
			WonSource: terminal.Text(x.GetWon().GetSource()), WonDUID: ClaimantOf(x.GetWon()),
			LostSource: terminal.Text(x.GetLost().GetSource()), LostDUID: ClaimantOf(x.GetLost()),
		})
	}
	return c
}

func (c *Client) addIPv4Fields(l *adminv1.Lease4) {
	c.HostName = terminal.Text(string(l.GetHostName()))
	c.IPv4 = &Client4{Name: NameOf(l), HardwareType: l.GetHardwareType(), ClientID: binding.FormatDUID(l.GetClientId()), VendorClass: Printable(l.GetVendorClass()),
		RelayAgentInfo: hex.EncodeToString(l.GetRelayAgentInfo())}
	if a := l.GetHardwareAddress(); len(a) > 0 {
		c.MACs = []MAC{{binding.FormatDUID(a), []string{"lease"}}}
	}
}

func (c *Client) addLease(l *adminv1.FoundLease) {
	b := l.GetBinding()
	path, source := PathOf(b, l.GetRelayNames()), terminal.Text(b.GetSource())
	// Relays do not get the path of an ended lease. So that path must not hide that the leases in force have no path.
	if len(c.Path) == 0 && (l.GetEndedMs() == 0 || len(c.Addresses)+len(c.Prefixes) == 0) {
		c.Relay, c.Path = RelayDataOf(b.GetRelayChain()), path
	}
	through := path
	if slices.Equal(path, c.Path) {
		path = nil
	}
	if l.GetEndedMs() != 0 {
		c.Ended = append(c.Ended, End{b.GetAddress(), b.GetPrefix(), b.GetState(), binding.Time(l.GetEndedMs()).Seconds(), source, path})
		return
	}
	lease := Lease{
		Address: b.GetAddress(), Prefix: b.GetPrefix(), Preferred: b.GetRemainingPreferred(), Valid: b.GetRemainingValid(), IAID: b.GetIaid(),
		Renewed: binding.Time(b.GetLastTransactionMs()).Seconds(), Source: source, Path: path, Overdue: b.GetOverdue(), Through: through,
	}
	if lease.Prefix != "" {
		c.Prefixes = append(c.Prefixes, lease)
	} else {
		c.Addresses = append(c.Addresses, lease)
	}
}

// addMACs adds the MAC addresses of a client, the most reliable first. A relay sees the address in use, while a DUID may contain the address
// of another interface.
func (c *Client) addMACs(found *adminv1.FoundClient) {
	var reported, ofPeers []MACAddress
	keep := func(list *[]MACAddress) func(MACAddress, bool) {
		return func(m MACAddress, ok bool) {
			if ok {
				*list = append(*list, m)
			}
		}
	}
	for _, l := range found.GetLeases() {
		var peer netip.Addr
		for level := range binding.Chain(l.GetBinding().GetRelayChain()).Levels {
			keep(&reported)(MACOfOption(FindOption(level.Options, dhcpv6.OptionClientLinkLayer)))
			peer = level.Peer
		}
		keep(&reported)(MACOfOption(FindOption(l.GetOptions(), dhcpv6.OptionClientLinkLayer)))
		keep(&ofPeers)(MACOfAddress(peer))
	}
	c.addMAC("relay", reported...)
	c.addMAC("peer-address", ofPeers...)
	if m, ok := MACOfDUID(found.GetDuid()); ok {
		c.addMAC("duid", m)
	}
}

func (c *Client) addMAC(origin string, list ...MACAddress) {
	for _, m := range list {
		address := binding.FormatDUID(m[:])
		if i := slices.IndexFunc(c.MACs, func(o MAC) bool { return o.Address == address }); i < 0 {
			c.MACs = append(c.MACs, MAC{address, []string{origin}})
		} else if !slices.Contains(c.MACs[i].Origins, origin) {
			c.MACs[i].Origins = append(c.MACs[i].Origins, origin)
		}
	}
}

// RelayDataOf decodes a relay chain. It returns nil for an empty chain.
func RelayDataOf(c binding.Chain) *RelayData {
	if len(c) == 0 {
		return nil
	}
	r := &RelayData{Peer: c.Sender()}
	for l := range c.Levels {
		r.Levels = append(r.Levels, Level{l.HopCount, l.Link, l.Peer, optionsOf(l.Options)})
	}
	return r
}

func optionsOf(options []byte) []Option {
	list := []Option{}
	for code, value := range binding.Options(options) {
		list = append(list, Option{code, hex.EncodeToString(value)})
	}
	return list
}

// MatchedRelated is the value of Client.Matched for a client that is in an answer only because it belongs to another client.
const MatchedRelated = "related"

// FieldOf returns the name under which a search reports that the address or prefix of a lease has matched.
func FieldOf(delegated bool) string {
	if delegated {
		return "prefix"
	}
	return "address"
}

// MaxWhole is the largest number of clients that are printed in full. If there are more, each gets one line.
const MaxWhole = 5

// MaxExport is the size of the largest answer of the service Search, in octets.
const MaxExport = 24 << 20
