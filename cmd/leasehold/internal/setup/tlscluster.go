package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/certfolder"
	"github.com/leasehold/leasehold/internal/safejson"
	"github.com/leasehold/leasehold/internal/shell"
)

// Instructions that are printed after an authority was renewed or retired.
const (
	afterRenewing = "cluster-ca.pem has the new authority and the former one. Take these steps in this order:\n" +
		"  1. Copy cluster-ca.pem to every node, agent and operator.\n" +
		"  2. Renew every certificate (leasehold tls node NAME --renew, and so on), and copy it.\n" +
		"  3. Take the former authority away with `leasehold tls cluster-ca --retire`, and copy cluster-ca.pem again.\n"
	afterRetiring = "Copy cluster-ca.pem to every node, agent and operator. After that, certificates of the former authority are refused.\n"
)

func tlsClusterCACommand() *cobra.Command {
	var o tlsOutput
	var cluster string
	var renew, retire bool
	c := &cobra.Command{
		Use:   "cluster-ca",
		Short: "Make the CA of a cluster: cluster-ca.pem and cluster-ca.key, and their folder",
		Long: "Make the authority that signs the certificates of a cluster's nodes, feeders, operators and readers. They are valid only\n" +
			"for the cluster of that name.\n\n" +
			"To replace the authority while the cluster runs, make a new one with --renew: cluster-ca.pem then has both. When every\n" +
			"certificate is renewed, --retire removes the old one.",
		Example: "  leasehold tls cluster-ca --cluster isp --dir tls",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			valid, err := o.lifetime()
			if err != nil {
				return err
			}
			var made certfolder.Issued
			next := ""
			switch {
			case retire:
				next = afterRetiring
				made, err = o.folder().RetireAuthority()
			case renew:
				next = afterRenewing
				made, err = o.folder().RenewAuthority(valid)
			case cluster == "":
				err = errors.New("--cluster is empty: want the cluster's name, as in cluster.name of its nodes")
			default:
				next = "cluster-ca.pem goes to every node (cluster.tls.ca), agent and operator of the cluster " + cluster + ".\n" +
					"cluster-ca.key stays here: `leasehold tls node`, feeder, operator and reader sign with it.\n"
				made, err = o.folder().NewAuthority(cluster, valid)
			}
			if err != nil {
				return err
			}
			return o.printIssued(cmd, made, next)
		},
	}
	o.add(c, certfolder.AuthorityDays)
	fl := c.Flags()
	fl.StringVar(&cluster, "cluster", config.Default().Cluster.Name, "the cluster's name, as in cluster.name of its nodes")
	fl.BoolVar(&renew, "renew", false, "make a new authority for the same cluster, and keep the old one beside it")
	fl.BoolVar(&retire, "retire", false, "remove the old authority, when every certificate is renewed")
	c.MarkFlagsMutuallyExclusive("cluster", "renew", "retire")
	return c
}

// memberFlags holds the flags of the commands that issue a certificate for a role in the cluster.
type memberFlags struct {
	tlsOutput
	role    mtls.Role
	base    string
	sources []string
	renew   bool
}

func tlsMemberCommand(role mtls.Role) *cobra.Command {
	f := memberFlags{role: role}
	c := &cobra.Command{
		Use:  string(role) + " NAME",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return f.run(cmd, args[0], args[1:]) },
	}
	as := ""
	switch role {
	case mtls.Node:
		as = "; without HOST it keeps the old one's hosts"
		c.Use, c.Args = "node NAME [HOST...]", cobra.MinimumNArgs(1)
		c.Short = "Make the certificate of a node of the cluster"
		c.Long = "Make the certificate that a node shows to other nodes, feeders and operators. They check its role, not its address.\n" +
			"Programs that read /metrics by https, such as Prometheus, compare names: for them it is valid for NAME, and for each HOST (DNS names\n" +
			"and addresses)."
		c.Example = "  leasehold tls node node1 --dir tls\n  leasehold tls node node1 --renew --dir tls"
	case mtls.Feeder:
		c.Short = "Make the certificate of an agent that feeds the cluster"
		c.Long = "Make the certificate with which an agent, or another program, may send the leases of the source NAME, or of each --source."
		c.Example = "  leasehold tls feeder kea-a --dir tls\n  leasehold tls feeder agent1 --source kea-a --source kea-b --dir tls"
		c.Flags().StringArrayVar(&f.sources, "source", nil, "a source that it may feed; may be repeated (default: NAME)")
		as = "; without --source it keeps the old one's sources"
	case mtls.Operator:
		c.Short = "Make the certificate of an operator, who may administer the cluster"
		c.Long = "Make the certificate with which an operator's commands may do everything except feed."
	case mtls.Reader:
		c.Short = "Make a certificate for seeing status and metrics only"
		c.Long = "Make the certificate with which a person, or a program such as Prometheus, may see status, members, sources, links and metrics."
	case mtls.Support:
		c.Short = "Make a certificate for a help desk, which may search for clients"
		c.Long = "Make the certificate with which a person, or a web page, may see all that a reader may, and search for clients\n" +
			"(`leasehold find`). Its holder can change nothing. Each search is in the audit log."
	}
	f.add(c, certfolder.MemberDays)
	c.Flags().StringVar(&f.base, "out", "", "name of the files, without ending (default: NAME)")
	c.Flags().BoolVar(&f.renew, "renew", false, "replace the files by a new certificate of the same holder; the old one stays valid until it is revoked"+as)
	return c
}

// run issues a certificate for the holder with this name, and writes its files.
func (f *memberFlags) run(cmd *cobra.Command, name string, hosts []string) error {
	valid, err := f.lifetime()
	if err != nil {
		return err
	}
	if f.base == "" {
		f.base = fileName(name)
	}
	if err := certfolder.CheckBase(f.base); err != nil {
		return fmt.Errorf("--out %w", err)
	}
	made, holder, err := f.folder().Issue(certfolder.Order{
		Holder: mtls.Identity{Role: f.role, Name: name, Sources: f.sources}, Base: f.base, Hosts: hosts, Valid: valid, Renew: f.renew,
	})
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%w; --renew replaces the certificate of the same holder, --out names other files", err)
	} else if err != nil {
		return err
	}
	return f.printIssued(cmd, made, f.instructions(&holder))
}

// printIssued prints the paths of a certificate, its expiry time, and the instructions for its use.
func (o *tlsOutput) printIssued(cmd *cobra.Command, made certfolder.Issued, use string) error {
	if o.json {
		return safejson.NewEncoder(cmd.OutOrStdout()).Encode(made)
	}
	return o.printFiles(cmd, made.Files, "The certificate ends on "+made.NotAfter.Format("2006-01-02 15:04 MST")+".\n"+use)
}

func tlsGossipKeyCommand() *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use:   "gossip-key",
		Short: "Make a key by which nodes find each other",
		Long: "Make a key that encrypts the gossip by which nodes find each other. With --dir it is written to a new file gossip.keys,\n" +
			"which every node needs. Without --dir it is printed: append the line to that file.",
		Example: "  leasehold tls gossip-key --dir tls\n  leasehold tls gossip-key >> tls/gossip.keys",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dir == "" {
				_, err := fmt.Fprintln(cmd.OutOrStdout(), membership.NewKey())
				return err
			}
			path, err := certfolder.Folder(dir).NewGossipKeys()
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "wrote %s\nCopy it to every node; in its configuration:\n  gossip:\n    keys: %s\n", path, certfolder.GossipKeys)
			return err
		},
	}
	c.Flags().StringVar(&dir, "dir", "", "folder to write gossip.keys to (default: print the key)")
	return c
}

// instructions returns the text that explains where to copy the files of a certificate, and how to configure them.
func (f *memberFlags) instructions(holder *mtls.Identity) string {
	if f.renew {
		return "Copy both to where the former ones are. They are read within 10 seconds, without a restart.\n" +
			"The former certificate stays valid until it ends. If its key is lost, revoke it; otherwise do so once the new one is in use:\n" +
			shell.Command("  leasehold tls revoke --before %s", f.folder().Files(f.base).Certificate) + "\n"
	}
	files := func(indent string) string {
		return fmt.Sprintf("%scertificate: %s\n%skey: %s\n%sca: %s\n", indent, f.base+certfolder.CertEnding, indent, f.base+certfolder.KeyEnding, indent, certfolder.ClusterCA+certfolder.CertEnding)
	}
	switch holder.Role {
	case mtls.Node:
		return "Copy both and cluster-ca.pem to the node; in its configuration:\n" +
			"  cluster:\n    tls:\n      mode: required        # in a clear-text cluster first accept, then prefer: docs/security.md\n" + files("      ")
	case mtls.Feeder:
		return "It may feed " + strings.Join(holder.Sources, ", ") + ". Copy both and cluster-ca.pem to the agent; in its configuration, beside cluster:\n" +
			"  tls:\n" + files("    ")
	}
	commands := "Copy both and cluster-ca.pem to the folder ~/.config/leasehold of " + holder.Name + "; in client.yaml there:\n  tls:\n" + files("    ")
	if holder.Role == mtls.Reader {
		commands += "Or for Prometheus, which must ask each node by its NAME or a HOST of `leasehold tls node NAME HOST`:\n" +
			fmt.Sprintf("  scheme: https\n  tls_config: {cert_file: %s, key_file: %s, ca_file: %s}\n", f.base+certfolder.CertEnding, f.base+certfolder.KeyEnding, certfolder.ClusterCA+certfolder.CertEnding)
	}
	return commands
}
