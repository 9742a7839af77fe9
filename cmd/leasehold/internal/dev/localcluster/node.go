package localcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

const pollInterval = 25 * time.Millisecond

// Node is one node of the cluster. Its JSON form is part of cluster.json.
type Node struct {
	ID            string `json:"id"`
	Name          string `json:"name"`
	PID           int    `json:"pid"`
	Config        string `json:"config"` // path of its configuration file
	LeasequeryTCP string `json:"leasequery_tcp"`
	LeasequeryUDP string `json:"leasequery_udp"`
	DHCPv4        string `json:"leasequery_ipv4,omitempty"` // UDP and TCP
	GRPC          string `json:"grpc"`
	HTTP          string `json:"http"`

	ipv4   string // the node's additional leasequery address at 127.0.0.1; set only with Config.ManyRelays
	binary string
	log    string
	ports  ports
	cmd    *exec.Cmd
	exited chan struct{} // closed when the process has ended
	err    error         // the result of cmd.Wait; read it only after exited is closed
}

// Start runs the node's process. It must not be running.
func (n *Node) Start() error {
	out, err := os.OpenFile(n.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return fmt.Errorf("open log of %s: %w", n.Name, err)
	}
	defer out.Close()
	cmd := exec.Command(n.binary, "server", "--config", n.Config)
	cmd.Stdout, cmd.Stderr = out, out
	// The node gets its own process group, so that an interrupt at the terminal reaches only this program, which then stops the node cleanly.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", n.Name, err)
	}
	n.cmd, n.PID, n.exited = cmd, cmd.Process.Pid, make(chan struct{})
	go func(exited chan struct{}) {
		n.err = cmd.Wait()
		close(exited)
	}(n.exited)
	return nil
}

// Replace makes the next Start of a node on this machine run another binary.
func (n *Node) Replace(binary string) { n.binary = binary }

// Running reports whether the node's process runs.
func (n *Node) Running() bool {
	if n.exited == nil {
		return false
	}
	select {
	case <-n.exited:
		return false
	default:
		return true
	}
}

// Signal sends the node's process a signal. It is an error if it does not run.
func (n *Node) Signal(s os.Signal) error {
	if !n.Running() {
		return fmt.Errorf("signal %s: %w", n.Name, os.ErrProcessDone)
	}
	if err := n.cmd.Process.Signal(s); err != nil {
		return fmt.Errorf("signal %s: %w", n.Name, err)
	}
	return nil
}

// Kill ends the node's process at once, as kill -9 does, and waits for it.
func (n *Node) Kill() error {
	if err := n.Signal(syscall.SIGKILL); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	<-n.exited
	return nil
}

// Freeze suspends the node's process until it gets SIGCONT. It returns when all threads have stopped.
func (n *Node) Freeze() error {
	if err := n.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	if _, err := syscall.Wait4(n.PID, nil, syscall.WUNTRACED, nil); err != nil {
		return fmt.Errorf("wait until %s stands: %w", n.Name, err)
	}
	return nil
}

// Stop sends SIGTERM to the node's process and waits for it. It kills the process if it has not ended after grace.
func (n *Node) Stop(grace time.Duration) error {
	if err := n.Signal(syscall.SIGTERM); err != nil {
		if errors.Is(err, os.ErrProcessDone) {
			if n.exited != nil { // the process may have ended just now, and the caller relies on exited being closed
				<-n.exited
			}
			return nil
		}
		return err
	}
	select {
	case <-n.exited:
		return nil
	case <-time.After(grace):
		return errors.Join(fmt.Errorf("%s did not stop within %v", n.Name, grace), n.Kill())
	}
}

// AwaitReady waits until the node's /readyz says yes. It fails when the process ends or ctx does.
func (n *Node) AwaitReady(ctx context.Context) error {
	client := &http.Client{Timeout: 2 * time.Second}
	defer client.CloseIdleConnections()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		if r, err := client.Get("http://" + n.HTTP + "/readyz"); err == nil {
			r.Body.Close()
			if r.StatusCode == http.StatusOK {
				return n.readID()
			}
		}
		select {
		case <-tick.C:
		case <-n.exited:
			return fmt.Errorf("%s ended before it was ready (%w); the end of its log:\n%s", n.Name, exitError(n.err), n.logTail())
		case <-ctx.Done():
			return fmt.Errorf("wait for %s to be ready: %w; the end of its log:\n%s", n.Name, context.Cause(ctx), n.logTail())
		}
	}
}

func exitError(err error) error {
	if err == nil {
		return errors.New("exit status 0")
	}
	return err
}

// readID sets n.ID to the id that the node has generated and saved in its data folder.
func (n *Node) readID() error {
	b, err := os.ReadFile(filepath.Join(filepath.Dir(n.Config), n.Name, "identity.json"))
	if err != nil {
		return fmt.Errorf("read the id of %s: %w", n.Name, err)
	}
	var identity struct {
		NodeID string `json:"node_id"`
	}
	if err := json.Unmarshal(b, &identity); err != nil {
		return fmt.Errorf("read the id of %s: %w", n.Name, err)
	}
	n.ID = identity.NodeID
	return nil
}

// logTail returns the end of the node's log, for error messages.
func (n *Node) logTail() string {
	const most = 2000
	b, err := os.ReadFile(n.log)
	if err != nil {
		return ""
	}
	return string(b[max(0, len(b)-most):])
}
