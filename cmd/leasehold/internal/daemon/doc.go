// Package daemon holds the code shared by long-running commands: logging, memory, notifications to systemd, and groups of services that
// start and stop together.
package daemon
