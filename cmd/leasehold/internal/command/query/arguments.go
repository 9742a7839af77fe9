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

// checkArgCount returns a check that a command has at most two arguments, and no fewer than the number least. If a third argument seems to be a
// server, the error suggests --server.
func checkArgCount(least int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 3 && slices.Contains(cmd.ValidArgs, args[0]) {
			return fmt.Errorf("%q is one argument too many%s", args[2], suggestServerFlag(cmd, args[2], args[:2]...))
		}
		return cobra.RangeArgs(least, 2)(cmd, args)
	}
}

// checkQueryType returns an error if the first of two arguments is not a query type. If possible, the error suggests the right command.
func checkQueryType(cmd *cobra.Command, first, second string) error {
	if slices.Contains(queryTypes, first) {
		return nil
	}
	known := fmt.Sprintf("%q is not a query type (%s)", first, strings.Join(queryTypes, ", "))
	if slices.Contains(queryTypes, second) {
		return fmt.Errorf("%s\nThe type comes first: %s", known, formatCommand(cmd, second, first))
	}
	if _, err := Guess(first); err == nil {
		return fmt.Errorf("%s%s", known, suggestServerFlag(cmd, second, first))
	}
	if meant := intendedQueryType(completeQueryType(first), second); meant != "" {
		return fmt.Errorf("%s\nIf you mean %s: %s", known, meant, formatCommand(cmd, meant, second))
	}
	if _, err := Guess(second); err == nil {
		return fmt.Errorf("%s\nLeave it out, and the value decides: %s", known, formatCommand(cmd, second))
	}
	return fmt.Errorf("%s", known)
}

// formatCommand returns the running command with other arguments, quoted for a shell.
func formatCommand(cmd *cobra.Command, args ...string) string {
	return shell.Command(cmd.CommandPath()+strings.Repeat(" %s", len(args)), args...)
}

// completeQueryType returns the query type that begins with word. It returns "" if none or several do.
func completeQueryType(word string) (only string) {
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

// suggestOtherType returns a hint for a value that does not fit the query type kind. The hint names a type that fits. The result is "" if no such
// type is known.
func suggestOtherType(kind, value string) string {
	questions, err := Guess(value)
	if err != nil || questions[0].Kind == kind {
		return ""
	}
	use := questions[0].Kind
	if known := intendedQueryType(kind, value); known != kind {
		use = known
	}
	return fmt.Sprintf("; it %s: use %s", questions[0].why, use)
}

// intendedQueryType returns the query type that the user probably means. It returns "link-address" if kind is "relay-id" but the value is an
// address instead of a DUID. Otherwise it returns kind.
func intendedQueryType(kind, value string) string {
	if questions, err := Guess(value); kind == "relay-id" && err == nil && (questions[0].Kind == "address" || questions[0].Kind == "link-address") {
		return "link-address"
	}
	return kind
}

// withServerHint adds a hint about --server to err, if the command's only argument looks like a server address.
func withServerHint(cmd *cobra.Command, value string, err error) error {
	if _, no := requestor.ServerAddress(value); no != nil || !strings.ContainsAny(value, ".:") {
		return err
	}
	if cmd.Args(cmd, nil) == nil {
		return fmt.Errorf("%w%s", err, suggestServerFlag(cmd, value))
	}
	return fmt.Errorf("%w%s", err, suggestServerFlag(cmd, value, "VALUE"))
}

// suggestServerFlag returns a hint for a user who has given a server as an argument. The hint shows the same command with --server.
func suggestServerFlag(cmd *cobra.Command, server string, args ...string) string {
	return fmt.Sprintf("\nIf %s is the server: %s", server, shell.Command(cmd.CommandPath()+strings.Repeat(" %s", len(args))+" --server %s", append(slices.Clip(args), server)...))
}

// ParsePlace parses an address or a prefix from the command line. For a prefix it returns the address before the slash.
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

// TellOneLink warns on standard error that only one link is queried, if the given prefix may contain several links.
func TellOneLink(cmd *cobra.Command, given string) {
	if p, err := typed.Prefix(given); err == nil && p.Bits() < linkBits {
		fmt.Fprintf(cmd.ErrOrStderr(), "leasehold: a query asks for one link. This one asks for the link of %v, not for all links in %v\n", p.Addr(), p)
	}
}
