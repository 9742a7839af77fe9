// Package serverconf has shared code for reading the configurations of DHCP servers: prefixes, pools, subnets and included files.
package serverconf
