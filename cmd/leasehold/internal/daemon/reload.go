package daemon

import "github.com/spf13/cobra"

// Reloads is the annotation of a command that SIGHUP does not end.
const Reloads = "leasehold_reloads"

// Reloading tells whether the arguments call a command that takes SIGHUP as a wish to read its files again.
func Reloading(root *cobra.Command, args []string) bool {
	c, _, err := root.Find(args)
	return err == nil && c.Annotations[Reloads] != ""
}
