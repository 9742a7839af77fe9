package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

func TestWordsOfTheManualAreCommands(t *testing.T) {
	for word, name := range map[string]string{"leases": "bindings", "agent kea": "feed kea", "nodes": "members", "backup save": "snapshot save"} {
		if c, _, err := newRoot("test").Find(strings.Fields(word)); err != nil || c.CommandPath() != "leasehold "+name {
			t.Errorf("%s is %s, %v", word, c.CommandPath(), err)
		}
	}
}

// TestNothingThatRemovesIsSuggested knows such commands by their help, so that it also finds a new one.
func TestNothingThatRemovesIsSuggested(t *testing.T) {
	root, harmful, seen := newRoot("test"), regexp.MustCompile(`(?i)remove|replace|refuse|roll back|forever|for good`), 0
	var visit func(*cobra.Command, []string)
	visit = func(parent *cobra.Command, path []string) {
		for _, c := range parent.Commands() {
			name := c.Name()
			visit(c, append(slices.Clone(path), name))
			if !harmful.MatchString(c.Short) || name == "relays" { // only its subcommand removes
				continue
			}
			seen++
			for _, typo := range []string{name + "x", name[1:], name[:3], strings.ToUpper(name)} {
				args := append(slices.Clone(path), typo)
				_, _, err := root.Find(args)
				if said := fmt.Sprintln(checkCommand(root, args), err); slices.Contains(strings.Fields(said), name) {
					t.Errorf("%q: %s", args, said)
				}
			}
		}
	}
	if visit(root, nil); seen < 10 {
		t.Errorf("only %d commands remove something", seen)
	}
}

func TestTypingErrorFails(t *testing.T) {
	slowtest.Skip(t)
	for args, want := range map[string]string{"stauts": "\tstatus", "leasess": "\tleases", "backup sav": "\tsave", "backup my.file": "leasehold snapshot --help"} {
		if status, _, said := clitest.Run(t, strings.Fields(args)...); status != 1 || !strings.Contains(said, want) {
			t.Errorf("%s: status %d, want 1 and %q: %s", args, status, want, said)
		}
	}
	for _, args := range []string{"", "tls", "tls help", "help tls", "completion bash", "__complete sta", "--version"} {
		if status, _, said := clitest.Run(t, strings.Fields(args)...); status != 0 {
			t.Errorf("%s: status %d: %s", args, status, said)
		}
	}
}
