package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
)

// newRoot builds the tree of all commands of leasehold. The commands themselves are in the packages below internal.
func newRoot(version string) *cobra.Command {
	root := &cobra.Command{
		Use:   "leasehold",
		Short: "Highly available DHCPv6 and DHCPv4 leasequery",
		Long: "Leasehold keeps the leases of your DHCPv6 and DHCPv4 servers in a replicated cluster, and answers the leasequeries of\n" +
			"relays from any node that is alive: RFC 5007, 5460 and 7653 for DHCPv6, and RFC 4388, 6148 and 6926 for DHCPv4.\n\n" +
			"The manual begins at docs/README.md. The package has it in /usr/share/doc/leasehold.",
		SilenceUsage:      true,
		SilenceErrors:     true,
		Version:           version,
		PersistentPreRunE: cli.FindNodes,
	}
	root.SetVersionTemplate("leasehold {{.Version}}\n")
	addGrouped(root, version)
	root.AddCommand(&cobra.Command{Use: "connecting", Short: "How commands find their cluster, and their certificate", Long: cli.WhichNodes})
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if args := c.Flags().Args(); c.HasSubCommands() && len(args) > 0 { // the flags are those of a command that is misspelt
			err = fmt.Errorf("unknown command %q for %q", args[0], c.CommandPath())
		}
		if errors.Is(err, errNoCommand) { // pflag says before it that the switch has a wrong value
			err = errNoCommand
		}
		return cli.WithUsage(c, err)
	})
	addUsageToErrors(root)
	cli.DecimalFlags(root)
	return root
}

// early is a switch before the command's name. The command itself reads it; without a command it is an error.
type early struct{}

func (early) String() string   { return "" }
func (early) Type() string     { return "bool" }
func (early) Set(string) error { return errNoCommand }

var errNoCommand = errors.New("a command is missing")

// allowSwitchesFirst lets users type `leasehold --json status`. Cobra takes the word behind an unknown flag for its value, here the command's
// name. So the root gets, hidden, all flags that never have a value.
func allowSwitchesFirst(root *cobra.Command) {
	takesValue := map[string]bool{} // a flag may be a switch of one command only
	var look func(*cobra.Command)
	look = func(c *cobra.Command) {
		note := func(f *pflag.Flag) { takesValue[f.Name] = takesValue[f.Name] || f.NoOptDefVal == "" }
		c.Flags().VisitAll(note)
		c.PersistentFlags().VisitAll(note)
		for _, sub := range c.Commands() {
			look(sub)
		}
	}
	look(root)
	for name, takes := range takesValue {
		if !takes {
			root.Flags().AddFlag(&pflag.Flag{Name: name, Value: early{}, NoOptDefVal: "true", Hidden: true})
		}
	}
}

// addUsageToErrors lets every command of leasehold that is given the wrong arguments, or not the flags that it needs, say
// which it wants.
func addUsageToErrors(c *cobra.Command) {
	if check := c.Args; check != nil {
		c.Args = func(c *cobra.Command, args []string) error {
			if err := cmp.Or(countArgs(check(c, args), args), c.ValidateRequiredFlags(), c.ValidateFlagGroups()); err != nil {
				return cli.WithUsage(c, err)
			}
			return nil
		}
	}
	for _, sub := range c.Commands() {
		addUsageToErrors(sub)
	}
}

// countArgs says in words that a command got too few or too many arguments, where cobra has counted them.
func countArgs(err error, args []string) error {
	switch {
	case err == nil || !strings.HasPrefix(err.Error(), "accepts ") && !strings.HasPrefix(err.Error(), "requires at least "):
		return err
	case len(args) == 0:
		return errors.New("an argument is missing")
	}
	return fmt.Errorf("too few or too many arguments: %s", strings.Join(args, " "))
}
