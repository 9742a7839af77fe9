package cli

import (
	"testing"

	"github.com/spf13/cobra"
)

func TestFlagsAreDecimal(t *testing.T) {
	var root, sub cobra.Command
	root.AddCommand(&sub)
	number, text := sub.Flags().Uint32("number", 0, ""), sub.Flags().String("text", "", "")
	DecimalFlags(&root)
	if err := sub.ParseFlags([]string{"--number=010", "--text=010"}); err != nil || *number != 10 || *text != "010" {
		t.Errorf("%d, %q, %v", *number, *text, err)
	}
}
