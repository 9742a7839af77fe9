package doctor

import (
	"errors"
	"io"
	"io/fs"
	"net"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
)

// port is a socket that a node opens.
type port struct {
	key, network, address string
	mayBeVirtual          bool // the node also starts if the machine does not have the address yet
}

// listPorts returns the sockets that a node with this configuration opens.
func listPorts(cfg *config.Config) []port {
	relays := cfg.Leasequery.Listen.String()
	ports := []port{{"raft.listen", "tcp", cfg.Raft.Listen, false}, {"grpc.listen", "tcp", cfg.GRPC.Listen, false},
		{"http.listen", "tcp", cfg.HTTP.Listen, false}, {"leasequery.listen", "tcp", relays, true}}
	if len(cfg.Cluster.Join) > 0 {
		ports = append(ports, port{"gossip.listen", "tcp", cfg.Gossip.Listen, false}, port{"gossip.listen", "udp", cfg.Gossip.Listen, false})
	}
	if cfg.UDP.Enabled {
		ports = append(ports, port{"leasequery.listen", "udp6", relays, true})
	}
	for _, a := range cfg.Leasequery.AlsoTCP {
		ports = append(ports, port{"leasequery.also_tcp", "tcp", a.String(), false})
	}
	if a := cfg.Leasequery.ListenIPv4; a.IsValid() {
		ports = append(ports, port{"leasequery.listen_ipv4", "tcp4", a.String(), true}, port{"leasequery.listen_ipv4", "udp4", a.String(), true})
	}
	return ports
}

// checkPorts checks that a stopped node could listen at its addresses.
func (e *examination) checkPorts(cfg *config.Config) {
	for _, p := range listPorts(cfg) {
		switch err := checkPort(p.network, p.address); {
		case err == nil:
		case errors.Is(err, fs.ErrPermission):
			e.addNotChecked(p.key, "whether "+p.key+" is free", err.Error())
		case !p.mayBeVirtual || !errors.Is(err, syscall.EADDRNOTAVAIL):
			e.add(diagnose.PortTaken, &diagnose.Finding{Subject: p.key, Title: "The node cannot listen at " + p.key, Evidence: err.Error()})
		}
	}
}

// checkPort returns why a node could not listen at address, or nil.
// It does not listen at a port that is known to be free: a node that starts in that moment would find the port taken, and end.
func checkPort(network, address string) error {
	isFree := isFreeForUDP
	if isTCP(network) {
		isFree = isFreeForTCP
	}
	if at, err := net.ResolveTCPAddr("tcp", address); err == nil && isFree(*at) {
		return nil
	}
	return tryListen(network, address)
}

func isTCP(network string) bool { return strings.HasPrefix(network, "tcp") }

// isFreeForTCP binds the port, and does not listen. With SO_REUSEADDR, Linux lets a node listen there meanwhile.
func isFreeForTCP(at net.TCPAddr) bool {
	fd, err := syscall.Socket(syscall.AF_INET6, syscall.SOCK_STREAM, 0) // it takes IPv4 addresses, too
	if err != nil {
		return false
	}
	defer syscall.Close(fd) // it was never used
	to := &syscall.SockaddrInet6{Port: at.Port}
	if !at.IP.IsUnspecified() {
		copy(to.Addr[:], at.IP.To16())
	}
	if link, err := net.InterfaceByName(at.Zone); err == nil {
		to.ZoneId = uint32(link.Index)
	}
	return syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) == nil &&
		syscall.SetsockoptInt(fd, syscall.IPPROTO_IPV6, syscall.IPV6_V6ONLY, 0) == nil && syscall.Bind(fd, to) == nil
}

// isFreeForUDP reads the socket tables of Linux, because any socket at the port would block the node. It reports false if it cannot read them.
func isFreeForUDP(at net.TCPAddr) bool {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return false
	}
	four, err4 := proc.NetUDP()
	six, err6 := proc.NetUDP6()
	for _, s := range append(four, six...) {
		overlaps := at.IP == nil || at.IP.IsUnspecified() || s.LocalAddr.IsUnspecified() || s.LocalAddr.Equal(at.IP)
		if int(s.LocalPort) == at.Port && overlaps {
			return false
		}
	}
	at.Port = 0 // any port shows whether the machine has the address
	return err4 == nil && err6 == nil && tryListen("udp", at.String()) == nil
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
	if isTCP(network) {
		return net.Listen(network, address)
	}
	return net.ListenPacket(network, address)
}
