package doctor

import (
	"errors"
	"io"
	"io/fs"
	"net"
	"syscall"

	"github.com/prometheus/procfs"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
)

// checkPorts checks that a stopped node could listen at its addresses.
func (e *examination) checkPorts(cfg *config.Config) {
	type port struct{ key, network, address string }
	relays := cfg.Leasequery.Listen.String()
	ports := []port{{"raft", "tcp", cfg.Raft.Listen}, {"grpc", "tcp", cfg.GRPC.Listen}, {"http", "tcp", cfg.HTTP.Listen}, {"leasequery", "tcp", relays}}
	if len(cfg.Cluster.Join) > 0 {
		ports = append(ports, port{"gossip", "tcp", cfg.Gossip.Listen}, port{"gossip", "udp", cfg.Gossip.Listen})
	}
	if cfg.UDP.Enabled {
		ports = append(ports, port{"leasequery", "udp", relays})
	}
	for _, p := range ports {
		switch key, err := p.key+".listen", checkPort(p.network, p.address); {
		case err == nil:
		case errors.Is(err, fs.ErrPermission):
			e.addNotChecked(key, "whether "+key+" is free", err.Error())
		case p.key != "leasequery" || !errors.Is(err, syscall.EADDRNOTAVAIL): // a virtual address may be assigned later
			e.add(diagnose.PortTaken, &diagnose.Finding{Subject: key, Title: "The node cannot listen at " + key, Evidence: err.Error()})
		}
	}
}

// checkPort returns why a node could not listen at address, or nil.
// It does not open a port that is known to be free: a node that starts in that moment would find the port taken, and end.
func checkPort(network, address string) error {
	if at, err := net.ResolveTCPAddr("tcp", address); err == nil && isKnownFree(network, at) {
		at.Port = 0 // any port shows whether the machine has the address
		if tryListen(network, at.String()) == nil {
			return nil
		}
	}
	return tryListen(network, address)
}

// isKnownFree reports whether the socket tables of Linux can be read, and have no socket that overlaps at.
func isKnownFree(network string, at *net.TCPAddr) bool {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return false
	}
	isTCP := network == "tcp"
	var sockets procfs.NetIPSocket
	if isTCP {
		sockets, err = readBothFamilies(proc.NetTCP, proc.NetTCP6) //lint:ignore SA1019 netlink is faster, but this runs only once
	} else {
		sockets, err = readBothFamilies(proc.NetUDP, proc.NetUDP6)
	}
	const stateListen = 10 // the connections of a node's last run do not block its port
	for _, s := range sockets {
		overlaps := at.IP == nil || at.IP.IsUnspecified() || s.LocalAddr.IsUnspecified() || s.LocalAddr.Equal(at.IP)
		if int(s.LocalPort) == at.Port && overlaps && (!isTCP || s.St == stateListen) {
			return false
		}
	}
	return err == nil
}

// readBothFamilies joins the socket tables of IPv4 and IPv6.
func readBothFamilies[T ~[]E, E any](read4, read6 func() (T, error)) ([]E, error) {
	four, err4 := read4()
	six, err6 := read6()
	return append(four, six...), errors.Join(err4, err6)
}

// tryListen opens a socket at address, and closes it at once.
func tryListen(network, address string) error {
	socket, err := listen(network, address)
	if err == nil {
		_ = socket.Close() // it was never used
	}
	return err
}

func listen(network, address string) (io.Closer, error) {
	if network == "tcp" {
		return net.Listen(network, address)
	}
	return net.ListenPacket(network, address)
}
