// Package service finds out why a Kea that runs, and answers commands, gives no leases: it has no socket, finds no free address, cannot write its
// lease file, or has lost the subnet of its clients. It also counts declined addresses. Nothing here decides what the cluster stores or answers.
package service
