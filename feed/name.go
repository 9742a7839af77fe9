package feed

import (
	"context"
	"errors"
)

// ServerName identifies a DHCP server among those of its pair. The zero value stands for a server without a partner, or one that is not known.
type ServerName struct {
	Name    string // the server's own name in its pair
	Servers int    // how many servers serve in its pairs, itself included
}

// Namer is a Source whose server may have a name. The cluster calls the agent by that name unless Config.Instance is set, so an agent on a new
// host takes the place of the old one.
type Namer interface {
	Source
	// NameServer returns the name that was read last, also while the server is down. It is called before Run, where it may wait a moment for the
	// server, and from within the Sink at the begin of each resync. If the name has changed then, the agent starts Run again.
	NameServer(ctx context.Context) ServerName
}

// NameServer calls the method NameServer of the source, if it is a Namer. A wrapper around a Source uses it for its own method.
func NameServer(ctx context.Context, source Source) ServerName {
	if n, ok := source.(Namer); ok {
		return n.NameServer(ctx)
	}
	return ServerName{}
}

// errRenamed ends the epoch when the DHCP server's name changes. A new epoch is needed, because the cluster uses one name for all resyncs of an epoch.
var errRenamed = errors.New("the DHCP server's name or its partners have changed, or have become known")

// nameServer returns the DHCP server's name for the Hello message. If the server has a name and the operator has set Config.Instance, Config.Instance
// replaces that name.
func (a *Agent) nameServer(ctx context.Context) ServerName {
	n := NameServer(ctx, a.source)
	if a.hasInstance && n.Name != "" { // a name that the operator has chosen is as lasting as the server's
		n.Name = a.config.Instance
	}
	n.Name = clip(n.Name, maxSourceName)
	return n
}
