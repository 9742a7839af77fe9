// Package control is the client of Kea's command API, over a unix socket, HTTP or HTTPS. It gets the state of Kea's HA pair and Kea's clock, and
// detects whether Kea may have lost data since the last command. LinkReader reads the links of Kea's subnets. The package also loads the
// certificates for HTTPS, and sets the polling interval. Package pages reads the leases.
package control
