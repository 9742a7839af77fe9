package cli

import (
	"context"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
)

// DefaultServer is the default leasequery address of this machine's node.
const DefaultServer = "[::1]:547"

// OwnNode returns the addresses of this machine's node, from its configuration file. If this user cannot read the file, they are empty; but
// if the environment names the file (NodeFileVariable), that is an error, because the user wants this node and no other.
func OwnNode() (config.Local, error) {
	at, err := config.LocalNode(NodeFile(), FindNodeSets()...)
	if err != nil && os.Getenv(NodeFileVariable) != "" {
		return at, fmt.Errorf("%s: %w", NodeFileVariable, err)
	}
	return at, nil
}

// localDialTimeout limits the wait for a connection to this machine's node. After it, the node counts as running but busy.
const localDialTimeout = time.Second

// Refusal returns the error of a connection to an address of this machine. It returns nil if a server accepts the connection, or may only
// be busy. Commands use it to find a server when the user names none.
func Refusal(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, localDialTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err == nil {
		return conn.Close()
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}
