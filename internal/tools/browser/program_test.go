package browsertest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// process is a command of the program that runs until it is stopped, at the latest with the test.
type process struct {
	in   io.Writer
	log  string // the file with what it prints
	stop func()
}

func start(t *testing.T, args ...string) *process {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "log"))
	errtest.Must(t, err)
	defer out.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cmd := exec.CommandContext(ctx, clitest.Binary(t), args...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = out, out, time.Minute
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	in, err := cmd.StdinPipe()
	p := &process{in: in, log: out.Name(), stop: func() {
		cancel()
		_ = cmd.Wait() // it was interrupted
	}}
	t.Cleanup(p.stop)
	errtest.Must(t, errors.Join(err, cmd.Start()))
	return p
}

// address waits for the address of the page that the process prints.
func (p *process) address(t *testing.T) (url string) {
	t.Helper()
	pattern := regexp.MustCompile(`http://127\.0\.0\.1:\d+/[A-Z2-7]+/`)
	until(t, "the page's address is printed", func() error {
		out, err := os.ReadFile(p.log)
		if url = string(pattern.Find(out)); url == "" {
			return errors.Join(err, fmt.Errorf("it has printed:\n%s", out))
		}
		return nil
	})
	return url
}

// command repeats a command until it ends with an exit status.
func command(t *testing.T, want int, args ...string) {
	t.Helper()
	until(t, fmt.Sprintf("leasehold %q ends with %d", args, want), func() error {
		if status, out, errs := clitest.Run(t, args...); status != want {
			return fmt.Errorf("status %d:\n%s%s", status, out, errs)
		}
		return nil
	})
}
