//go:build linux

package feedtest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// asker4 asks by RFC 4388 as a relay does, from port 67, with an encoder that is not ours.
type asker4 struct {
	host    *netlab.Host
	conn    net.PacketConn
	answers [][]byte // all that came
}

// query4 has one key.
type query4 struct {
	address  netip.Addr
	mac      net.HardwareAddr
	id       string
	remoteID string
}

func (q query4) String() string {
	return fmt.Sprintf("address %v, mac %v, id %q, remote-id %q", q.address, q.mac, q.id, q.remoteID)
}

// The answers of RFC 4388 6.1. That about a lease is as active4 writes it.
const (
	unassigned4 = "UNASSIGNED"
	unknown4    = "UNKNOWN"
	silence4    = "silence"
)

func active4(address, mac any, id, info []byte) string {
	return fmt.Sprintf("ACTIVE %v %v %q %q", address, mac, id, info)
}

// ask returns a server's answer, and the seconds since the client's last transaction.
func (a *asker4) ask(server *netlab.Host, q query4) (answer string, age uint32, err error) {
	const leasequery, ageOption = 10, 91
	m, err := dhcpv4.New(dhcpv4.WithMessageType(leasequery), dhcpv4.WithGatewayIP(a.host.Addr4.AsSlice()),
		dhcpv4.WithRequestedOptions(dhcpv4.OptionClientIdentifier, dhcpv4.OptionRelayAgentInformation, dhcpv4.GenericOptionCode(ageOption)))
	if err != nil {
		return "", 0, err
	}
	if m.ClientHWAddr = q.mac; q.mac == nil {
		m.HWType = 0
	}
	switch {
	case q.address.IsValid():
		m.ClientIPAddr = q.address.AsSlice()
	case q.id != "":
		m.UpdateOption(dhcpv4.OptClientIdentifier([]byte(q.id)))
	case q.remoteID != "":
		m.UpdateOption(dhcpv4.OptRelayAgentInfo(dhcpv4.OptGeneric(dhcpv4.AgentRemoteIDSubOption, []byte(q.remoteID))))
	}
	_, err = a.conn.WriteTo(m.ToBytes(), &net.UDPAddr{IP: server.Addr4.AsSlice(), Port: 67})
	for err = errors.Join(err, a.conn.SetReadDeadline(time.Now().Add(300*time.Millisecond))); err == nil; {
		packet := make([]byte, 1500)
		n, _, err := a.conn.ReadFrom(packet)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return silence4, 0, nil
		}
		r, errRead := dhcpv4.FromBytes(packet[:n])
		if err = errors.Join(err, errRead); err != nil {
			return "", 0, err
		}
		if r.TransactionID != m.TransactionID {
			continue
		}
		a.answers = append(a.answers, packet[:n])
		if seconds := r.Options[ageOption]; len(seconds) == 4 {
			age = binary.BigEndian.Uint32(seconds)
		}
		return map[dhcpv4.MessageType]string{11: unassigned4, 12: unknown4, 13: active4(r.ClientIPAddr, r.ClientHWAddr, r.Options[61], r.Options[82])}[r.MessageType()], age, nil
	}
	return "", 0, err
}

// decode has tshark decode all answers, and fails the test at any complaint.
func (a *asker4) decode(t *testing.T) {
	if _, err := exec.LookPath("tshark"); err != nil {
		t.Log("no tshark: the answers are not decoded")
		return
	}
	const rawIPv4 = 228
	file, _ := binary.Append(nil, binary.BigEndian, []uint32{0xa1b2c3d4, 2<<16 | 4, 0, 0, 65535, rawIPv4}) // the types are of a fixed size
	for _, answer := range a.answers {
		n := uint32(len(answer) + 28)
		file, _ = binary.Append(file, binary.BigEndian, []uint32{0, 0, n, n, 0x45<<24 | n, 0, 64<<24 | 17<<16, 0xc0000201, 0xc0000202, 67<<16 | 67, (n - 20) << 16})
		file = append(file, answer...)
	}
	path := filepath.Join(t.TempDir(), "answers.pcap")
	errtest.Must(t, os.WriteFile(path, file, 0o600))
	out, err := exec.Command("tshark", "-n", "-r", path, "-T", "fields", "-e", "dhcp.option.dhcp", "-e", "_ws.expert.message", "-e", "_ws.malformed").Output()
	types := map[string]int{}
	for line := range strings.Lines(string(out)) {
		// tshark has this note for every message without chaddr, such as a negative answer about an address, also those of dhcpd and Kea.
		types[strings.TrimSpace(strings.Replace(line, "Client address not given", "", 1))]++
	}
	if err != nil || len(types) != 3 || types["11"]+types["12"]+types["13"] != len(a.answers) {
		t.Errorf("tshark makes of %d answers: %v, %v", len(a.answers), types, err)
	}
}
