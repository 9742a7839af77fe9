package iscdhcp

import (
	"errors"
	"fmt"
	"slices"

	"github.com/leasehold/leasehold/feed/internal/serverconf"
)

var errLDAP = errors.New("ldap-server: the agent does not read LDAP")

// skip returns the error for a statement of the configuration that is skipped. The error names the statement and the effect.
func (c *configReader) skip(t token, err error, what, effect string) error {
	return c.fail(t, err, fmt.Sprintf("%s is skipped, so %s", what, effect))
}

// unreadError returns an error that names the parts of the configuration that could not be read, and the effect. It returns nil if there are none.
func (c *configReader) unreadError() error {
	if len(c.unread) == 0 {
		return nil
	}
	effect := "and no link is removed"
	if c.family == ipv4 {
		effect = "no link is removed, and no address is called unassigned, because a host may have it"
	}
	return fmt.Errorf("a part of dhcpd's configuration cannot be read, so its subnets and hosts are missing, %s: %w", effect, serverconf.Summarize(c.unread))
}

// CheckConfig returns the warnings that a Source with DefaultVariables would report about a configuration file of dhcpd. It returns an error if no
// link can be read.
func CheckConfig(path string) (warnings []error, err error) {
	c, err := readConfig(path)
	if err != nil {
		return nil, err
	}
	warnings = []error{c.unreadError(), serverconf.Summarize(c.skipped), c.noRelayData, c.fixed.notice()}
	return slices.DeleteFunc(warnings, func(err error) bool { return err == nil }), nil
}
