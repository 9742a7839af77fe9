package bench

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"

	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/fsm/binding"
)

// The first lines of Kea's lease files.
const (
	keaHeader = "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state," +
		"user_context,hwtype,hwaddr_source,pool_id"
	keaHeader4 = "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state,user_context,pool_id"
)

// writeKeaClient writes the address and the prefix of a client into a buffer, as Kea 3 does with store-extended-info.
func writeKeaClient(out io.Writer, c synthetic.Client, relay synthetic.Relay, valid int, expire int64) error {
	options, err := relayOptions(c, relay)
	if err != nil {
		return err
	}
	context := fmt.Sprintf(`{ "ISC": { "relay-info": [ { "hop": 0&#x2c "link": "%v"&#x2c "options": "0x%X"&#x2c "peer": "%v"&#x2c "relay-id": "%X"&#x2c `+
		`"remote-id": "%X" } ] } }`, relay.Link, options, c.Peer, relay.ID, c.RemoteID)
	for i, p := range []netip.Prefix{netip.PrefixFrom(c.Address, 128), c.Prefix} { // Kea's types of lease are 0 and 2
		fmt.Fprintf(out, "%v,%v,%d,%d,%d,%d,%d,%d,%d,0,0,,,0,%s,1,8,0\n", p.Addr(), net.HardwareAddr(c.DUID), valid, expire, c.Relay+1, valid/2, 2*i, c.IAID, p.Bits(), context)
	}
	return nil
}

// writeKeaClient4 does the same for a DHCPv4 lease behind the relay with this number.
func writeKeaClient4(out io.Writer, l binding.Lease4, relay, valid int, expire int64) {
	fmt.Fprintf(out, `%v,%s,%s,%d,%d,%d,0,0,,0,{"ISC": {"relay-agent-info": {"relay-id": "%X"&#x2c "remote-id": "%X"&#x2c "sub-options": "0x%X"}}},0`+"\n",
		l.Address, binding.FormatDUID(l.HardwareAddress), binding.FormatDUID(l.ClientID), valid, expire, relay+1, l.ID(binding.ByRelayID), l.ID(binding.ByRemoteID), l.RelayAgentInfo)
}

// keaSubnets4 returns the elements of "subnet4" in Kea's configuration.
func keaSubnets4(source *synthetic.Source, relays int) string {
	var subnets []string
	for r := range relays {
		s := source.Subnet(r)
		subnets = append(subnets, fmt.Sprintf(`{"id": %d, "subnet": "%v", "pools": [{"pool": "%v - %v"}]}`, r+1, s.Prefix, s.First, s.Last))
	}
	return strings.Join(subnets, ",")
}
