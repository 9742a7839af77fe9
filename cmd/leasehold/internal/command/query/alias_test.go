package query

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestLeaseAloneNamesTheList(t *testing.T) {
	for name, want := range map[string]bool{"lease": true, "query": false} {
		root := &cobra.Command{Use: "leasehold", SilenceErrors: true, SilenceUsage: true}
		root.AddCommand(QueryCommand())
		root.SetArgs([]string{name})
		if err := root.Execute(); err == nil || strings.Contains(err.Error(), "leasehold leases") != want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
