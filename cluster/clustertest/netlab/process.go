//go:build linux

package netlab

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// patience is the timeout for a process to exit after a kill, to freeze, or to boot a machine.
const patience = 30 * time.Second

// Process is a program that runs on a host. It is killed when the lab is removed, or when the test process exits.
type Process struct {
	Host *Host

	cmd    *exec.Cmd
	output string // path of the file with its stdout and stderr
	exited chan struct{}
	err    error // how it ended; read after exited is closed
}

// Start starts a program on the host, in a new process group. Process.Output returns its stdout and stderr.
func (h *Host) Start(program string, args ...string) *Process {
	h.lab.tb.Helper()
	return h.StartCmd(exec.Command(program, args...))
}

// StartCmd is like Start, but takes a prepared command, for example with an environment or a working directory. If cmd.Stdout or
// cmd.Stderr is set, the output is not captured for Process.Output.
func (h *Host) StartCmd(cmd *exec.Cmd) *Process {
	h.lab.tb.Helper()
	out, err := os.CreateTemp(h.lab.dir, h.Name+"-"+filepath.Base(cmd.Path)+"-")
	if err != nil {
		h.lab.tb.Fatalf("keep the output of %s: %v", cmd.Path, err)
	}
	defer out.Close()
	if cmd.Stdout == nil && cmd.Stderr == nil {
		cmd.Stdout, cmd.Stderr = out, out
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	p := &Process{Host: h, cmd: cmd, output: out.Name(), exited: make(chan struct{})}
	started := make(chan error, 1)
	// Pdeathsig fires when the thread that started the process exits, so this thread must stay and wait.
	go onThread(func() {
		defer close(p.exited)
		err := h.enter()
		if err == nil {
			err = cmd.Start()
		}
		started <- err
		if err == nil {
			p.err = cmd.Wait()
		}
	})
	if err := <-started; err != nil {
		h.lab.tb.Fatalf("start %s on %s: %v", strings.Join(cmd.Args, " "), h.Name, err)
	}
	h.lab.mu.Lock()
	h.processes = append(h.processes, p)
	h.lab.mu.Unlock()
	return p
}

// PID returns the process id of the program.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Output returns what the program has written to stdout and stderr so far.
func (p *Process) Output() string {
	b, err := os.ReadFile(p.output)
	if err != nil {
		return fmt.Sprintf("(%v)", err)
	}
	return string(b)
}

// Done returns a channel that is closed when the program has exited.
func (p *Process) Done() <-chan struct{} { return p.exited }

// Running reports whether the program has not exited yet.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Err waits until the program has exited, and returns the result of exec.Cmd.Wait.
func (p *Process) Err() error {
	<-p.exited
	return p.err
}

// Signal sends a signal to the program. It does nothing if the program has already exited.
func (p *Process) Signal(s os.Signal) {
	p.Host.lab.tb.Helper()
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		p.Host.lab.tb.Fatalf("signal %v to %s on %s: %v", s, p.cmd.Path, p.Host.Name, err)
	}
}

// Freeze suspends the program with SIGSTOP, until Thaw. It returns when all threads of the program are stopped.
func (p *Process) Freeze() {
	p.Host.lab.tb.Helper()
	p.Signal(syscall.SIGSTOP)
	over := time.Now().Add(patience)
	for p.Running() && !stands(p.PID()) {
		if time.Now().After(over) {
			p.Host.lab.tb.Fatalf("%s on %s does not stop", p.cmd.Path, p.Host.Name)
		}
		runtime.Gosched()
	}
}

// stands reports whether all threads of a process are stopped (state T in proc(5)).
func stands(pid int) bool {
	stats, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	for _, stat := range stats {
		b, err := os.ReadFile(stat)
		if err != nil {
			continue // the thread has ended
		}
		if state := strings.TrimSpace(string(b[bytes.LastIndexByte(b, ')')+1:])); !strings.HasPrefix(state, "T") {
			return false
		}
	}
	return err == nil && len(stats) > 0
}

// Thaw resumes a frozen program with SIGCONT.
func (p *Process) Thaw() { p.Signal(syscall.SIGCONT) }

// Kill sends SIGKILL to the program, and waits until it has exited. Its child processes keep running.
func (p *Process) Kill() {
	p.Host.lab.tb.Helper()
	p.Signal(syscall.SIGKILL)
	p.await(patience)
}

// KillGroup is like Kill, but also kills the children that are still in the program's process group.
func (p *Process) KillGroup() {
	p.Host.lab.tb.Helper()
	if p.Running() {
		if err := syscall.Kill(-p.PID(), syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			p.Host.lab.tb.Fatalf("end %s and its children on %s: %v", p.cmd.Path, p.Host.Name, err)
		}
	}
	p.await(patience)
}

// Stop sends SIGTERM to the program, and waits until it has exited. It fails the test if that takes longer than grace.
func (p *Process) Stop(grace time.Duration) {
	p.Host.lab.tb.Helper()
	p.Signal(syscall.SIGTERM)
	p.await(grace)
}

func (p *Process) await(d time.Duration) {
	p.Host.lab.tb.Helper()
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-p.exited:
	case <-t.C:
		p.Host.lab.tb.Fatalf("%s on %s has not ended within %v; it wrote:\n%s", p.cmd.Path, p.Host.Name, d, p.Output())
	}
}

// awaitEnds waits until all processes that were started on the host have exited. The caller has already killed them.
func (h *Host) awaitEnds() {
	h.lab.mu.Lock()
	processes := append([]*Process(nil), h.processes...)
	h.lab.mu.Unlock()
	deadline := time.After(patience)
	for _, p := range processes {
		select {
		case <-p.exited:
		case <-deadline:
			h.lab.tb.Errorf("%s on %s outlives a kill", p.cmd.Path, h.Name)
			return
		}
	}
}
