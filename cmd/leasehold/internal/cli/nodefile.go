package cli

import (
	"cmp"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"

	"github.com/leasehold/leasehold/internal/shell"
)

// The default path of a node's configuration, and the environment variable that overrides it.
const (
	defaultNodeFile  = "/etc/leasehold/leasehold.yaml"
	NodeFileVariable = "LEASEHOLD_CONFIG"
)

// NodeFile is the configuration file of this machine's node, where commands find its address.
func NodeFile() string { return cmp.Or(os.Getenv(NodeFileVariable), defaultNodeFile) }

// AgentFile is the configuration file of this machine's agent, in the folder of the node's.
func AgentFile() string { return filepath.Join(filepath.Dir(NodeFile()), "feed.yaml") }

// HowToStart returns advice on how to start this machine's node, and where to find out why it has ended. The text continues a sentence.
func HowToStart() string {
	if file := os.Getenv(NodeFileVariable); file != "" {
		return "start it: " + shell.Command("leasehold server --config %s", file)
	}
	return "start it: systemctl start leasehold. If it ends again, `journalctl -u leasehold` says why"
}

// AddNodeFile adds --config and --set to a command about this machine's node. A node in a container gets its name and addresses only from
// --set, so a command that reads its configuration needs the same flags.
func AddNodeFile(flags *pflag.FlagSet, file *string, sets *[]string) {
	flags.StringVar(file, "config", NodeFile(), "the node's configuration file")
	flags.StringArrayVar(sets, "set", nil, "override a key of the file: key=value")
}
