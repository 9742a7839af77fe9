package clitest

import (
	"bytes"
	"os"
	"testing"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// Root returns a command "leasehold" with only the given commands below it, for the tests of their package.
func Root(commands ...*cobra.Command) *cobra.Command {
	root := &cobra.Command{Use: "leasehold", SilenceUsage: true, SilenceErrors: true, PersistentPreRunE: cli.FindNodes}
	root.AddCommand(commands...)
	return root
}

// Execute runs a command line in the test's own process, and returns what it printed.
func Execute(t testing.TB, root *cobra.Command, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	var out, errs bytes.Buffer
	root.SetArgs(args)
	root.SetOut(&out)
	root.SetErr(&errs)
	err = root.ExecuteContext(t.Context())
	return out.String(), errs.String(), err
}

// NoIdentity keeps the user's certificate and client.yaml away from the commands of a test.
func NoIdentity(t *testing.T) {
	for _, name := range []string{cli.CertificateVariable, cli.KeyVariable, cli.CAVariable} {
		t.Setenv(name, "") // restores the present value after the test
		errtest.Must(t, os.Unsetenv(name))
	}
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
}
