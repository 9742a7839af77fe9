package daemon

import "github.com/spf13/cobra"

// Reloads is the annotation of a command that SIGHUP does not end.
const Reloads = "leasehold_reloads"

// Reloading reports whether the arguments select a command that reloads on SIGHUP instead of ending.
func Reloading(root *cobra.Command, args []string) bool {
	c, _, err := root.Find(args)
	return err == nil && c.Annotations[Reloads] != ""
}
