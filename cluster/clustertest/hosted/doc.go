// Package hosted runs cluster nodes for tests in a netlab.Lab. Each node is a real leasehold process in a separate network
// namespace.
package hosted
