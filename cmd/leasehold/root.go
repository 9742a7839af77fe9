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
		SilenceUsage:       true,
		SilenceErrors:      true,
		DisableSuggestions: true, // checkCommand makes them
		Version:            version,
		PersistentPreRunE:  cli.FindNodes,
	}
	root.SetVersionTemplate("leasehold {{.Version}}\n")
	addCommandGroups(root, version)
	root.AddCommand(&cobra.Command{Use: "connecting", Short: "How commands find their cluster, and their certificate", Long: cli.WhichNodes})
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if args := c.Flags().Args(); c.HasSubCommands() && len(args) > 0 { // the flags belong to a misspelt command
			err = fmt.Errorf("unknown command %q for %q", args[0], c.CommandPath())
		}
		if errors.Is(err, errNoCommand) { // drop pflag's prefix about a wrong value of the switch
			err = errNoCommand
		}
		return cli.WithUsage(c, err)
	})
	addUsageToErrors(root)
	cli.DecimalFlags(root)
	return root
}

// leadingSwitch is the pflag.Value of a switch (a flag without a value) that is typed before a subcommand's name. The subcommand reads the
// switch itself. So Set is called only if the subcommand is missing, and it always returns an error.
type leadingSwitch struct{}

func (leadingSwitch) String() string   { return "" }
func (leadingSwitch) Type() string     { return "bool" }
func (leadingSwitch) Set(string) error { return errNoCommand }

var errNoCommand = errors.New("a command is missing")

// allowSwitchesFirst lets users type `leasehold --json status`. Cobra takes the word after an unknown flag as that flag's value, and here
// that word is the command's name. So the root gets a hidden copy of each flag that never takes a value.
func allowSwitchesFirst(root *cobra.Command) {
	takesValue := map[string]bool{} // a name may be a switch in one command, and take a value in another
	var visitCommand func(*cobra.Command)
	visitCommand = func(c *cobra.Command) {
		note := func(f *pflag.Flag) { takesValue[f.Name] = takesValue[f.Name] || f.NoOptDefVal == "" }
		c.Flags().VisitAll(note)
		c.PersistentFlags().VisitAll(note)
		for _, sub := range c.Commands() {
			visitCommand(sub)
		}
	}
	visitCommand(root)
	for name, takes := range takesValue {
		if !takes {
			root.Flags().AddFlag(&pflag.Flag{Name: name, Value: leadingSwitch{}, NoOptDefVal: "true", Hidden: true})
		}
	}
}

// addUsageToErrors adds the usage line to the errors about wrong arguments and missing flags, for c and all commands below it.
func addUsageToErrors(c *cobra.Command) {
	if check := c.Args; check != nil {
		c.Args = func(c *cobra.Command, args []string) error {
			if err := cmp.Or(rewordArgCountError(check(c, args), args), c.ValidateRequiredFlags(), c.ValidateFlagGroups()); err != nil {
				return cli.WithUsage(c, err)
			}
			return nil
		}
	}
	for _, sub := range c.Commands() {
		addUsageToErrors(sub)
	}
}

// rewordArgCountError replaces cobra's error about the number of arguments with a plainer one. It returns other errors unchanged.
func rewordArgCountError(err error, args []string) error {
	switch {
	case err == nil || !strings.HasPrefix(err.Error(), "accepts ") && !strings.HasPrefix(err.Error(), "requires at least "):
		return err
	case len(args) == 0:
		return errors.New("an argument is missing")
	}
	return fmt.Errorf("too few or too many arguments: %s", strings.Join(args, " "))
}
