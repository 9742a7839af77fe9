package setup

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/revoke"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/certfolder"
	"github.com/leasehold/leasehold/internal/safejson"
	"github.com/leasehold/leasehold/internal/shell"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// TLSCommand returns the command `leasehold tls`.
func TLSCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "tls",
		Short: "Make, renew and revoke certificates of nodes, agents, operators and relays",
		Long: "Make certificate authorities, and certificates that they sign. There are two kinds, for different connections.\n\n" +
			"Between nodes, feeders and operators (cluster.tls): cluster-ca makes the authority; node, feeder, operator, reader and support\n" +
			"make certificates, which say what their holders may do; gossip-key makes the key by which nodes find each other.\n\n" +
			"With relays on the leasequery port (tls, RFC 7653 9.1): ca makes the authority, server the certificate of a node,\n" +
			"requestor that of a relay, known by the names in it. If you have an authority of your own, you need none of these three:\n" +
			"nodes need server certificates, requestors client certificates, with their names in the subject alternative name.\n\n" +
			"If a key of either kind is lost, revoke makes all nodes refuse its certificate.\n\n" +
			"Files are PEM. Only the owner can read a key. Existing files are never overwritten, except with --renew. Keep the\n" +
			"authorities' keys away from the nodes: anybody who has them can pose as anybody.",
	}
	c.AddCommand(tlsClusterCACommand())
	for _, role := range []mtls.Role{mtls.Node, mtls.Feeder, mtls.Operator, mtls.Reader, mtls.Support} {
		c.AddCommand(tlsMemberCommand(role))
	}
	c.AddCommand(tlsGossipKeyCommand(), tlsCACommand(), tlsIssueCommand(authority.Server), tlsIssueCommand(authority.Requestor))
	c.AddCommand(revoke.Commands()...)
	return c
}

// tlsOutput holds the flags that all certificate commands share: the folder, the lifetime and the output format.
type tlsOutput struct {
	dir  string
	days int
	json bool
}

func (o *tlsOutput) add(c *cobra.Command, days int) {
	fl := c.Flags()
	fl.StringVar(&o.dir, "dir", ".", "folder of the authority, and for new files")
	fl.IntVar(&o.days, "days", days, "how long the certificate lasts")
	fl.BoolVar(&o.json, "json", false, "print the paths as one JSON object")
}

func (o *tlsOutput) folder() certfolder.Folder { return certfolder.Folder(o.dir) }

func (o *tlsOutput) lifetime() (time.Duration, error) {
	if o.days < 1 || o.days > 36500 {
		return 0, fmt.Errorf("--days %d: want 1 to 36500", o.days)
	}
	return time.Duration(o.days) * 24 * time.Hour, nil
}

func tlsCACommand() *cobra.Command {
	var o tlsOutput
	var name string
	c := &cobra.Command{
		Use:   "ca",
		Short: "Make a certificate authority (CA) for relays: ca.pem and ca.key, and their folder",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			valid, err := o.lifetime()
			if err != nil {
				return err
			}
			_, pair, err := authority.New(name, valid)
			if err != nil {
				return err
			}
			if err := os.MkdirAll(o.dir, 0o700); err != nil {
				return fmt.Errorf("make the folder of certificates: %w", err)
			}
			w, err := o.folder().Write(certfolder.RelayCA, pair)
			if err != nil {
				return err
			}
			return o.printFiles(cmd, w, "ca.pem goes to every node (tls.requestor_ca) and to every requestor (leasehold query --tls-ca).\n"+
				"ca.key stays here, and away from both: `leasehold tls server` and `leasehold tls requestor` sign with it.\n")
		},
	}
	o.add(c, certfolder.AuthorityDays)
	c.Flags().StringVar(&name, "name", "Leasehold authority", "the name of the authority")
	return c
}

func tlsIssueCommand(usage authority.Usage) *cobra.Command {
	var o tlsOutput
	var base string
	c := &cobra.Command{
		Use:   "server NAME...",
		Short: "Make the certificate of a node, by its names and addresses",
		Long: "Make the certificate of a node. NAME is each DNS name and address that requestors ask, virtual addresses included:\n" +
			"requestors compare it with the certificate.",
		Example: "  leasehold tls server node1.example.net 2001:db8::1 2001:db8::547 --dir /etc/leasehold/tls --out node1",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			w, err := o.issue(usage, base, args)
			if err != nil {
				return err
			}
			return o.printFiles(cmd, w, describeUse(usage, w, args))
		},
	}
	if usage == authority.Requestor {
		c.Use, c.Short = "requestor NAME...", "Make the certificate of a requestor, by its names"
		c.Long = "Make the certificate of a requestor. NAME is what the requestor policy calls it (requestors[].names): a DNS name, a URI, an\n" +
			"address or a mail address."
		c.Example = "  leasehold tls requestor bng-1.example.net --dir /etc/leasehold/tls"
	}
	o.add(c, certfolder.MemberDays)
	c.Flags().StringVar(&base, "out", "", "name of the files, without ending (default: the first NAME)")
	return c
}

// issue signs a certificate and writes it.
func (o *tlsOutput) issue(usage authority.Usage, base string, names []string) (certfolder.Files, error) {
	valid, err := o.lifetime()
	if err != nil {
		return certfolder.Files{}, err
	}
	if base == "" {
		base = fileName(names[0])
	}
	if err := certfolder.CheckBase(base); err != nil {
		return certfolder.Files{}, fmt.Errorf("--out %w", err)
	}
	for _, name := range names {
		if u, err := url.Parse(name); err == nil && u.Scheme == mtls.Scheme {
			return certfolder.Files{}, fmt.Errorf("%s is the name of a role in the cluster: `leasehold tls node`, feeder, operator, reader and support make those certificates", name)
		}
	}
	own, err := o.folder().Read(certfolder.RelayCA)
	if err != nil {
		return certfolder.Files{}, fmt.Errorf("read the authority, which `leasehold tls ca` makes: %w", err)
	}
	ca, err := authority.Parse(own)
	if err != nil {
		return certfolder.Files{}, err
	}
	pair, err := ca.Issue(authority.Order{Usage: usage, Names: names, Valid: valid})
	if err != nil {
		return certfolder.Files{}, err
	}
	return o.folder().Write(base, pair)
}

// fileName replaces the characters of a certificate's name that are unsafe in a file name.
func fileName(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '/' || r == ':' || r == '@' || r == '*' {
			return '_'
		}
		return r
	}, name)
}

// describeUse returns instructions on where to copy a new certificate and its key, and how to configure them.
func describeUse(usage authority.Usage, w certfolder.Files, names []string) string {
	if usage == authority.Server {
		return fmt.Sprintf("Copy both and ca.pem to the node; in its configuration:\n"+
			"  tls:\n    mode: required        # or optional: requestors known by their source address may speak in clear\n"+
			"    certificate: %s\n    key: %s\n    requestor_ca: ca.pem\n", filepath.Base(w.Certificate), filepath.Base(w.Key))
	}
	return fmt.Sprintf("Copy both and ca.pem to the requestor: leasehold query … --tls --tls-ca ca.pem --tls-cert %s --tls-key %s\n"+
		"and let the nodes know it:\n  requestors:\n    - name: %q\n      names: [%q]\n",
		shell.Word(filepath.Base(w.Certificate)), shell.Word(filepath.Base(w.Key)), names[0], names[0])
}

// printFiles prints the paths of the written files, and the instructions for their use.
func (o *tlsOutput) printFiles(cmd *cobra.Command, w certfolder.Files, where string) error {
	if o.json {
		return safejson.NewEncoder(cmd.OutOrStdout()).Encode(w)
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "wrote %s\nwrote %s\n%s", w.Certificate, w.Key, where)
	return err
}
