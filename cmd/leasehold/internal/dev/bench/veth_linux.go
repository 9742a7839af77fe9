package bench

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"syscall"

	"github.com/leasehold/leasehold/internal/shell"
)

// startBehindVeth starts the server in new network and mount namespaces, and creates its client in another network namespace. ISC dhcpd needs
// an Ethernet interface, and takes port 67 of all addresses. The namespaces disappear when the server has ended and the client's socket is
// closed.
func (s *otherServer) startBehindVeth() error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // and never unlocked: the thread ends with the goroutine
		err := syscall.Unshare(syscall.CLONE_NEWNET)
		if err == nil {
			err = s.startFromClientNamespace()
		}
		done <- err
	}()
	return <-done
}

// startFromClientNamespace starts the server, and connects it to the client by a veth pair. It must run on a thread in the client's namespace.
func (s *otherServer) startFromClientNamespace() (err error) {
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	input, err := s.cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := s.start(); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			s.stop()
		}
	}()
	script := fmt.Sprintf("ip link add client type veth peer name server netns %d && ip address add %s/24 dev client && ip link set client up", s.cmd.Process.Pid, shell.Word(dhcpdClient))
	if said, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
		return fmt.Errorf("make a veth pair: %w: %s", err, said)
	}
	conn, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.MustParseAddrPort(dhcpdClient+":67")))
	if err != nil {
		return err
	}
	if s.client, err = udpClientOn(conn, netip.MustParseAddrPort(dhcpdAddress+":67")); err != nil {
		return err
	}
	return input.Close()
}
