package cli

import (
	"context"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
)

// DefaultServer is where the node of this machine answers unless it was told otherwise.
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

// localPatience is how long a node of this machine may take to accept a connection before it counts as one that is there and busy.
const localPatience = time.Second

// Refusal is why nobody accepts connections at an address of this machine; nil if somebody does, or may. Commands look there
// for a server when none is named.
func Refusal(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, localPatience)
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
