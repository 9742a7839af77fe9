package query

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/internal/shell"
	"github.com/leasehold/leasehold/internal/typed"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// arguments accepts up to two arguments, and at least the number least. If a third one seems to be a server, the error names the flag for
// it.
func arguments(least int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 3 && slices.Contains(cmd.ValidArgs, args[0]) {
			return fmt.Errorf("%q is one argument too many%s", args[2], behindServer(cmd, args[2], args[:2]...))
		}
		return cobra.RangeArgs(least, 2)(cmd, args)
	}
}

// mistyped returns an error, with the right command, if two arguments of `leasehold query` or `leasehold watch` do not begin with a query
// type.
func mistyped(cmd *cobra.Command, first, second string) error {
	if slices.Contains(queryTypes, first) {
		return nil
	}
	known := fmt.Sprintf("%q is not a query type (%s)", first, strings.Join(queryTypes, ", "))
	if slices.Contains(queryTypes, second) {
		return fmt.Errorf("%s\nThe type comes first: %s", known, command(cmd, second, first))
	}
	if _, err := Guess(first); err == nil {
		return fmt.Errorf("%s%s", known, behindServer(cmd, second, first))
	}
	if meant := knownBy(beginning(first), second); meant != "" {
		return fmt.Errorf("%s\nIf you mean %s: %s", known, meant, command(cmd, meant, second))
	}
	if _, err := Guess(second); err == nil {
		return fmt.Errorf("%s\nLeave it out, and the value decides: %s", known, command(cmd, second))
	}
	return fmt.Errorf("%s", known)
}

// command returns the running command with other arguments, for pasting.
func command(cmd *cobra.Command, args ...string) string {
	return shell.Command(cmd.CommandPath()+strings.Repeat(" %s", len(args)), args...)
}

// beginning returns the query type that begins with a word; empty if there is none, or more than one.
func beginning(word string) (only string) {
	for _, kind := range queryTypes {
		if strings.HasPrefix(kind, word) {
			if only != "" {
				return ""
			}
			only = kind
		}
	}
	return only
}

// otherType names the query type that a value fits, if it does not fit the given type; empty if that is unknown.
func otherType(kind, value string) string {
	questions, err := Guess(value)
	if err != nil || questions[0].Kind == kind {
		return ""
	}
	use := questions[0].Kind
	if known := knownBy(kind, value); known != kind {
		use = known
	}
	return fmt.Sprintf("; it %s: use %s", questions[0].why, use)
}

// knownBy returns the query type for what a user wants to ask by kind: a relay whose address is given, and not its DUID, is found by
// link-address.
func knownBy(kind, value string) string {
	if questions, err := Guess(value); kind == "relay-id" && err == nil && (questions[0].Kind == "address" || questions[0].Kind == "link-address") {
		return "link-address"
	}
	return kind
}

// notValue adds advice to the error about a command's only argument, if that looks like a server: which flag takes a server.
func notValue(cmd *cobra.Command, value string, err error) error {
	if _, no := requestor.ServerAddress(value); no != nil || !strings.ContainsAny(value, ".:") {
		return err
	}
	if cmd.Args(cmd, nil) == nil {
		return fmt.Errorf("%w%s", err, behindServer(cmd, value))
	}
	return fmt.Errorf("%w%s", err, behindServer(cmd, value, "VALUE"))
}

// behindServer returns the right command for a user who has given a server as an argument.
func behindServer(cmd *cobra.Command, server string, args ...string) string {
	return fmt.Sprintf("\nIf %s is the server: %s", server, shell.Command(cmd.CommandPath()+strings.Repeat(" %s", len(args))+" --server %s", append(slices.Clip(args), server)...))
}

// ParsePlace reads an address on the command line, or a prefix, which stands for the address that it is written with.
func ParsePlace(s string) (netip.Addr, error) {
	if !strings.Contains(s, "/") {
		return cli.ParseAddress(s)
	}
	p, err := typed.Prefix(s)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("%q is not an IPv6 prefix", s)
	}
	return cli.ParseAddress(p.Addr().String())
}

// TellOneLink says on standard error which link is asked for, if the user has given a prefix that may have several.
func TellOneLink(cmd *cobra.Command, given string) {
	if p, err := typed.Prefix(given); err == nil && p.Bits() < linkBits {
		fmt.Fprintf(cmd.ErrOrStderr(), "leasehold: a query asks for one link. This one asks for the link of %v, not for all links in %v\n", p.Addr(), p)
	}
}
