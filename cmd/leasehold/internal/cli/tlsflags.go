package cli

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/protocol/starttls"
)

// TLSFlags are the flags of commands that ask servers and may do so in TLS.
type TLSFlags struct {
	Use   bool
	files starttls.ClientFiles
}

// Add declares the flags of a command that asks over TLS.
func (f *TLSFlags) Add(c *cobra.Command) {
	fl := c.Flags()
	fl.BoolVar(&f.Use, "tls", false, "use TLS (RFC 7653 8.2); needs --tls-cert and --tls-key")
	fl.StringVar(&f.files.CA, "tls-ca", "", "PEM file of the authorities that sign servers' certificates (default: the system's)")
	fl.StringVar(&f.files.Certificate, "tls-cert", "", "PEM file of the certificate to show, with its intermediate certificates")
	fl.StringVar(&f.files.Key, "tls-key", "", "PEM file of its key")
	fl.StringVar(&f.files.ServerName, "tls-server-name", "", "name or address that servers' certificates must have (default: as in --server)")
}

// Client returns the TLS client that the flags configure, or nil for clear text.
func (f *TLSFlags) Client() (*starttls.Client, error) {
	if !f.Use {
		if f.files != (starttls.ClientFiles{}) {
			return nil, errors.New("--tls-ca, --tls-cert, --tls-key and --tls-server-name go with --tls")
		}
		return nil, nil
	}
	if f.files.Certificate == "" || f.files.Key == "" {
		return nil, errors.New("--tls needs --tls-cert and --tls-key: servers require a certificate (`leasehold tls requestor` makes one)")
	}
	return starttls.NewClient(f.files)
}
