package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// removes reports whether a command removes or replaces something. Such a command is never suggested: people try what is suggested, and it does
// not ask again.
func removes(c *cobra.Command) bool {
	return slices.Contains([]string{"leave", "remove", "recover", "forget", "retire", "revoke", "unrevoke", "restore", "backup", "rollback", "apply"}, c.Name())
}

// checkCommand returns an error if the arguments have an unknown word where only a command can stand. Below the root, cobra would print the help
// and report success, also for `leasehold backup FILE`.
func checkCommand(root *cobra.Command, args []string) error {
	c, rest, _ := root.Find(args) // Execute reports what is not found here
	if c.Runnable() || !c.HasSubCommands() || len(rest) == 0 {
		return nil
	}
	word := rest[0]
	addedLater := word == "help" || word == "completion" || strings.HasPrefix(word, cobra.ShellCompRequestCmd) // by cobra
	if word == "" || strings.HasPrefix(word, "-") || addedLater {
		return nil
	}
	advice := "more:  " + c.CommandPath() + " --help"
	if names := suggest(c, word); len(names) > 0 {
		advice = "\nDid you mean this?\n\t" + strings.Join(names, "\n\t")
	}
	return fmt.Errorf("unknown command %q for %q\n%s", word, c.CommandPath(), advice)
}

// suggest returns the names and the aliases of the harmless commands below c that are like a word.
func suggest(c *cobra.Command, word string) []string {
	harmless := &cobra.Command{SuggestionsMinimumDistance: 2}
	if len(word) <= 3 {
		harmless.SuggestionsMinimumDistance = 1 // with two changes, any short word would match
	}
	run := func(*cobra.Command, []string) {} // cobra suggests only what can run
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() && !removes(sub) {
			harmless.AddCommand(&cobra.Command{Use: sub.Name(), SuggestFor: sub.SuggestFor, Run: run})
			for _, alias := range sub.Aliases {
				harmless.AddCommand(&cobra.Command{Use: alias, Run: run})
			}
		}
	}
	return slices.Compact(harmless.SuggestionsFor(word))
}
