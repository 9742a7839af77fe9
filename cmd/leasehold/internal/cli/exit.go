package cli

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
)

// ExitStatus ends the program with a code of its own.
type ExitStatus struct {
	Code    int
	Message string
}

// Error returns the message of a command that ends with a status of its own.
func (e ExitStatus) Error() string { return e.Message }

// IgnoreSIGPIPE makes writes to a closed pipe fail instead of ending the program, until the returned function is called. A command that has
// started processes must stay alive to stop them.
func IgnoreSIGPIPE() func() {
	broken := make(chan os.Signal, 1)
	signal.Notify(broken, syscall.SIGPIPE)
	return func() { signal.Stop(broken) }
}

// WithUsage adds the command's usage line to an error.
func WithUsage(c *cobra.Command, err error) error {
	return fmt.Errorf("%w\nusage: %s\nmore:  %s --help", err, c.UseLine(), c.CommandPath())
}
