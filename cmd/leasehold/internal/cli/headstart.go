package cli

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/internal/dnscache"
)

const (
	// maxAnswer limits the size of a node's answer, in octets. A list of a million links fits.
	maxAnswer = 256 << 20
	// headStart is how long a command waits for the connection to one node. After that, it tries the other nodes first. The wait is short, because
	// it would take seconds to find out whether a machine is off or only far away.
	headStart = 500 * time.Millisecond
	// maxRedials is the maximum number of new connections if a command has only one address, which may be a load balancer. With one of three nodes
	// down behind that address, only one command in 100,000 fails.
	maxRedials = 10
	// redialPeriod is how long a command with only one address keeps trying new connections. It is long enough for one connection to time out.
	redialPeriod = 5 * time.Second
)

// candidates are the nodes that a command can still ask.
type candidates struct {
	waiting []candidate
	all     []*grpc.ClientConn
	options []grpc.DialOption
	began   time.Time
	redials int // how often the only address may still be tried again
}

type candidate struct {
	addr          string
	conn          *grpc.ClientConn
	skipHeadStart bool // use this node when its turn comes, without waiting headStart for the connection
}

// dial prepares connections to the nodes, but sends nothing yet. If inOrder is set, the nodes are asked strictly in order, even if one is slow
// to connect. The caller must close the result, even after an error.
func dial(cluster []string, as *mtls.Credentials, names *dnscache.Cache, inOrder bool) (c candidates, err error) {
	c.options = append(rpc.Vigilant(), rpc.WithNames(names), grpc.WithTransportCredentials(Transport(as)),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxAnswer)))
	if c.began = time.Now(); len(cluster) == 1 && !inOrder {
		c.redials = maxRedials
	}
	for _, addr := range cluster {
		if err := c.add(addr, inOrder); err != nil {
			return c, err
		}
	}
	return c, nil
}

func (c *candidates) add(addr string, skipHeadStart bool) error {
	conn, err := grpc.NewClient(addr, c.options...)
	if err != nil {
		return fmt.Errorf("dial %q: %w", addr, err)
	}
	c.all = append(c.all, conn)
	c.waiting = append(c.waiting, candidate{addr: addr, conn: conn, skipHeadStart: skipHeadStart})
	return nil
}

// redial adds a new connection to the command's only address, and reports whether it did. Behind a load balancer, the new connection may lead to
// another node. The argument reached is true if the previous node answered, but could not serve the call. The other nodes then probably cannot
// serve it either, so redial gives up sooner.
func (c *candidates) redial(addr string, reached bool) bool {
	within := redialPeriod
	if reached {
		within = headStart
	}
	c.redials--
	return c.redials >= 0 && time.Since(c.began) < within && c.add(addr, true) == nil
}

// next returns the node that the command asks next, in the given order. A node that neither connects nor refuses within headStart is asked
// after the others; its connection is established meanwhile.
func (c *candidates) next(ctx context.Context) (addr string, conn *grpc.ClientConn) {
	for {
		first := c.waiting[0]
		c.waiting = c.waiting[1:]
		if first.skipHeadStart || len(c.waiting) == 0 || awaitConnection(ctx, first.conn) {
			return first.addr, first.conn
		}
		first.skipHeadStart = true
		c.waiting = append(c.waiting, first)
	}
}

// awaitConnection waits, for at most headStart, until a node is connected or the attempt has failed. It returns false if neither has happened.
func awaitConnection(ctx context.Context, conn *grpc.ClientConn) bool {
	ctx, cancel := context.WithTimeout(ctx, headStart)
	defer cancel()
	conn.Connect()
	for {
		state := conn.GetState()
		if state == connectivity.Ready || state == connectivity.TransientFailure {
			return true
		}
		if !conn.WaitForStateChange(ctx, state) {
			return false
		}
	}
}

// close ends the connections to all nodes.
func (c *candidates) close() {
	for _, conn := range c.all {
		_ = conn.Close() // the call is over, so an error changes nothing
	}
}
