package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/leasehold/leasehold/internal/typed"
)

// DecimalFlags makes the integer flags of a command, and of all commands below it, read 010 as ten. pflag would read it as octal.
func DecimalFlags(c *cobra.Command) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if kind := strings.TrimRight(f.Value.Type(), "0123456789"); kind == "int" || kind == "uint" {
			f.Value = decimal{f.Value}
		}
	})
	for _, sub := range c.Commands() {
		DecimalFlags(sub)
	}
}

type decimal struct{ pflag.Value }

func (d decimal) Set(s string) error { return d.Value.Set(typed.Decimal(s)) }
