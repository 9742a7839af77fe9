// Package find implements `leasehold find`, which searches for DHCP clients and prints them.
package find
