package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"

	"github.com/spf13/pflag"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
)

// Environment variables that name the certificate shown to nodes, as the flags do. They are not those of `query --tls`, which shows the
// certificate of a relay to the leasequery port.
const (
	CertificateVariable = "LEASEHOLD_CLUSTER_CERT"
	KeyVariable         = "LEASEHOLD_CLUSTER_KEY"
	CAVariable          = "LEASEHOLD_CLUSTER_CA"
)

// copyClientAdvice explains how an operator gets everything that commands need: the addresses of the nodes, and a certificate.
const copyClientAdvice = "\nIf leasehold init wrote the cluster's files, copy the folder with client.yaml and your certificate. In the folder where it ran: " +
	"mkdir -p ~/.config && cp -ri cluster/operator/.config/leasehold ~/.config"

// identityPart is one of the three files of an identity, with the flag and the environment variable that set its path.
type identityPart struct {
	flag, variable, what string
	path                 *string
}

func identityParts(i *config.Identity) []identityPart {
	return []identityPart{
		{"cluster-cert", CertificateVariable, "PEM file of the certificate to show to nodes; '' for clear text", &i.Certificate},
		{"cluster-key", KeyVariable, "PEM file of its key", &i.Key},
		{"cluster-ca", CAVariable, "PEM file of the authorities that sign nodes' certificates", &i.CA},
	}
}

// addIdentity adds the flags for the client certificate that the command presents to nodes.
func (f *NodesFlag) addIdentity(flags *pflag.FlagSet) {
	for _, p := range identityParts(&f.Identity) {
		flags.StringVar(p.path, p.flag, "", p.what+" (default: see leasehold help connecting)")
	}
}

// findIdentity chooses the certificate. It prefers the command line, then the user's environment and client.yaml, and then the
// configuration of this machine's node or agent.
func (f *NodesFlag) findIdentity(flags *pflag.FlagSet) error {
	for _, p := range identityParts(&f.Identity) {
		if flags.Changed(p.flag) {
			f.identityFrom = cmp.Or(f.identityFrom, "--"+p.flag)
		}
	}
	if f.identityFrom != "" {
		return f.checkIdentity(flags.Changed("cluster-cert"))
	}
	err := f.IdentityFromUser()
	if _, named := os.LookupEnv(CertificateVariable); err != nil || named || f.Identity != (config.Identity{}) {
		return err // an empty certificate path selects clear text
	}
	if f.own {
		f.Identity, f.identityFrom = config.NodeIdentity(NodeFile(), FindNodeSets()...), "cluster.tls of "+NodeFile()
		f.usesNodeIdentity = f.Identity != (config.Identity{})
	} else if f.agentIdentity != (config.Identity{}) {
		f.Identity, f.identityFrom = f.agentIdentity, "tls of "+AgentFile()
	}
	return nil
}

// IdentityFromUser sets Identity from the user's settings for all commands: the environment, or else client.yaml. These settings are optional.
func (f *NodesFlag) IdentityFromUser() error {
	for _, p := range identityParts(&f.Identity) {
		if value, set := os.LookupEnv(p.variable); set {
			*p.path, f.identityFrom = value, cmp.Or(f.identityFrom, p.variable)
		}
	}
	if f.identityFrom != "" {
		_, set := os.LookupEnv(CertificateVariable)
		return f.checkIdentity(set)
	}
	file := clientFile()
	if file == "" {
		return nil
	}
	client, err := config.LoadClient(file)
	switch {
	case err == nil:
		f.Identity, f.identityFrom = client.TLS, file
	case !errors.Is(err, fs.ErrNotExist): // the nodes were named elsewhere, so this may not matter
		f.addNote(err.Error())
	}
	return nil
}

// checkIdentity returns an error if only some of certificate, key and CA are set. The argument named is true if the user has set the
// certificate's path explicitly. An explicitly empty path clears the identity, so the command uses clear text.
func (f *NodesFlag) checkIdentity(named bool) error {
	if named && f.Identity.Certificate == "" {
		f.Identity = config.Identity{}
	}
	if !f.Identity.Whole() {
		return fmt.Errorf("%s: --cluster-cert, --cluster-key and --cluster-ca go together, and so do %s, %s and %s",
			f.identityFrom, CertificateVariable, KeyVariable, CAVariable)
	}
	return nil
}

// addNote records a problem with a file. Unanswered shows the notes if no node answers.
func (f *NodesFlag) addNote(text string) {
	if !slices.Contains(f.notes, text) {
		f.notes = append(f.notes, text)
	}
}

// noteReadError records why a configuration file of this machine cannot be read.
func (f *NodesFlag) noteReadError(err error) {
	text := err.Error()
	if errors.Is(err, fs.ErrPermission) {
		text += ". To use it, type sudo before the command"
	}
	f.addNote(text)
}

// Credentials reads the certificate that a command shows to nodes. It returns nil if there is none, and the command then uses clear text.
// log may be nil.
func (f *NodesFlag) Credentials(log *slog.Logger) (*mtls.Credentials, error) {
	if f == nil || f.Identity == (config.Identity{}) {
		return nil, nil
	}
	c := f.Identity.Credentials()
	c.Logger = log
	credentials, err := mtls.Load(c)
	if err != nil {
		return nil, fmt.Errorf("certificate to show to nodes, from %s: %w", f.identityFrom, err)
	}
	return credentials, nil
}

// certificateAdvice returns advice if this machine's node requires TLS, and the command has no certificate or only the node's. Otherwise it
// returns "".
func (f *NodesFlag) certificateAdvice() string {
	file := NodeFile()
	if f == nil || f.Identity != (config.Identity{}) && !f.usesNodeIdentity || !config.RequiresTLS(file, FindNodeSets()...) {
		return ""
	}
	has := "no certificate"
	if f.usesNodeIdentity {
		has = "only the node's certificate"
	}
	return "\nThe node of this machine requires TLS (cluster.tls of " + file + "), and this command has " + has + ". Run it as a user who has one in\n" +
		"~/.config/leasehold (docs/install.md), or make one on the machine with the cluster's authority: leasehold tls operator NAME; to send leases: leasehold tls feeder NAME"
}
