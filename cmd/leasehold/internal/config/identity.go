package config

import "github.com/leasehold/leasehold/cluster/mtls"

// Identity is the client certificate with which an agent or a command authenticates to the nodes. With the zero value, the agent or command
// connects without TLS.
type Identity struct {
	Certificate string `yaml:"certificate" file:"certificate"` // PEM file with the certificate and its chain
	Key         string `yaml:"key" file:"key"`                 // PEM file with the certificate's private key
	CA          string `yaml:"ca" file:"ca"`                   // PEM file with the cluster's certificate authorities
}

// Credentials returns the identity in the form that package mtls takes, with TLS required.
func (i Identity) Credentials() mtls.Config {
	return mtls.Config{Certificate: i.Certificate, Key: i.Key, CA: i.CA, Mode: mtls.Required}
}

// Whole reports whether Certificate, Key and CA are all set or all empty.
func (i Identity) Whole() bool {
	return i == Identity{} || i.Certificate != "" && i.Key != "" && i.CA != ""
}

func (c *checker) checkIdentity(i *Identity) {
	if !i.Whole() {
		c.errorf("tls", "certificate, key and ca go together; `leasehold tls` makes them")
	}
}
