package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cluster/rpc"
	"github.com/leasehold/leasehold/cmd/leasehold/config"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// AdminCall is what every command that speaks to a cluster's administration has in common.
type AdminCall struct {
	Cluster []string
	Flag    *NodesFlag // that says the nodes; nil for calls that no command line makes
	JSON    bool
	Timeout time.Duration
	As      *mtls.Credentials // who calls; nil: whoever Flag says, and nobody without it
}

// Flags adds --cluster, --json and --timeout to a command.
func (a *AdminCall) Flags(c *cobra.Command) {
	a.Flag = AddNodesFlag(c, &a.Cluster, "")
	c.Flags().BoolVar(&a.JSON, "json", false, "print JSON")
	c.Flags().DurationVar(&a.Timeout, "timeout", 10*time.Second, "give up after this long")
}

// errNoAnswer is wrapped when a node has not answered in the time that it was given.
var errNoAnswer = errors.New("no answer")

// ErrAskNext is what a call returns when the node that it asked cannot know yet and another may.
var ErrAskNext = errors.New("it has not joined its cluster yet")

// ErrAskBetter is ErrAskNext for a call that has an answer which will do. Nodes that do not connect at once are then left out.
var ErrAskBetter = fmt.Errorf("%w", ErrAskNext)

// ErrInterrupted is wrapped, beside its cause, by what a call returns when it ended halfway and no other node can go on with it.
var ErrInterrupted = errors.New("interrupted")

// CallError is an error of a call, written without the marks of gRPC.
type CallError struct {
	Err   error
	asked string // the address of the node, where what is said stands behind it
}

// Error is what the node, or the network, said.
func (e CallError) Error() string {
	message := status.Convert(e.Err).Message()
	if why := withoutLeader(e.Err); why != "" {
		return why
	}
	if _, dial, ok := strings.Cut(message, "Error while dialing: "); ok {
		why := WithoutAddress(e.asked, strings.TrimSuffix(dial, `"`))
		if strings.HasSuffix(why, "connection refused") && !strings.HasSuffix(e.asked, ":"+config.GRPCPort) {
			why += ": " + isGRPC
		}
		return why
	}
	if why := withoutGRPC(message); why != "" {
		return WithoutAddress(e.asked, why)
	}
	if strings.Contains(message, "error reading server preface") {
		return "nobody speaks gRPC there: " + isGRPC
	}
	return message
}

// withoutLeader explains to operators why a node cannot answer for its cluster now; empty for any other error.
func withoutLeader(err error) string {
	switch err = rpc.FromStatus(err); {
	case errors.Is(err, cluster.ErrNotFresh) && strings.Contains(err.Error(), "wait for index"): // a leader exists: the node has the index from it
		return "it does not have the newest state of the cluster yet"
	case errors.Is(err, cluster.ErrNotFresh) && strings.Contains(err.Error(), "while there was no leader"):
		return "leases ran out while there was no leader: no node answers until the agents have reported which were renewed; `leasehold status` names the sources"
	case errors.Is(err, cluster.ErrNotFresh) && strings.Contains(err.Error(), "restored or recovered"):
		return "the cluster was restored or recovered: no node answers until the agents have reported everything; `leasehold status` names the sources"
	case errors.Is(err, cluster.ErrNotFresh), errors.Is(err, cluster.ErrNoLeader):
		return "it knows no leader: the cluster has one only while a majority of its nodes answers"
	}
	return ""
}

// nobodyThere reports whether nothing has answered at a node's address, so that no certificate can be the reason.
func nobodyThere(err error) bool {
	call, _ := errors.AsType[CallError](err)
	return errors.Is(err, errNoAnswer) || strings.Contains(status.Convert(call.Err).Message(), "Error while dialing: ")
}

// MayHaveRun reports whether a call has failed so that Ask would try the next node, although it may have been carried out.
func MayHaveRun(err error) bool {
	why := rpc.FromStatus(err)
	return status.Code(err) == codes.Unavailable && withoutLeader(err) == "" && !errors.Is(why, cluster.ErrNotLeader) && !errors.Is(why, cluster.ErrBusy) &&
		!strings.Contains(err.Error(), "connection error: ") // gRPC has not connected
}

// Unwrap is the error with its code.
func (e CallError) Unwrap() error { return e.Err }

// Do calls f with a client of each node in turn until one can be reached and knows. A call that a node answered with an error
// is not tried again: an operator's command fails visibly.
func (a *AdminCall) Do(ctx context.Context, f func(context.Context, adminv1.AdminClient) error) error {
	return a.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		return f(ctx, adminv1.NewAdminClient(conn))
	})
}

// Ask is do for calls of any service.
func (a *AdminCall) Ask(ctx context.Context, f func(context.Context, grpc.ClientConnInterface) error) error {
	as := a.As
	if as == nil {
		var err error
		if as, err = a.Flag.Credentials(nil); err != nil {
			return err
		}
	}
	nodes, err := dial(a.Cluster, as, a.Flag != nil && a.Flag.Local)
	defer nodes.close()
	if err != nil {
		return err
	}
	var errs []error
	silent, leaderless, answered := true, false, false
	for len(nodes.waiting) > 0 {
		addr, conn := nodes.next(ctx)
		if answered && !settled(ctx, conn) { // a better answer is not worth waiting for a machine that is off
			continue
		}
		reached, err := a.try(ctx, conn, f)
		answered = answered || errors.Is(err, ErrAskBetter)
		if err == nil || errors.Is(err, ErrInterrupted) {
			return err
		}
		if _, called := status.FromError(err); called {
			err = CallError{Err: err, asked: addr}
		}
		if again := !reached || errors.Is(err, ErrAskNext) || status.Code(err) == codes.Unavailable; !again || ctx.Err() != nil {
			if errors.Is(err, errNoAnswer) {
				return fmt.Errorf("node %s: %w", addr, err)
			}
			if status.Code(err) == codes.PermissionDenied {
				return fmt.Errorf("%w%s", err, a.Flag.withoutCertificate())
			}
			return err
		}
		silent, leaderless = silent && !reached, leaderless || withoutLeader(err) != ""
		if reached || !a.Flag.spare(addr) {
			errs = append(errs, fmt.Errorf("node %s: %w", addr, err))
		}
	}
	all := errors.Join(errs...)
	switch {
	case leaderless:
		return fmt.Errorf("%w\n`leasehold status` shows which nodes answer", all)
	case silent:
		if flag := a.Flag; flag != nil && flag.hint == "" && flag.Identity == (config.Identity{}) && strings.Contains(all.Error(), wantsTLS) {
			flag.hint = copyClient
		}
		return a.Flag.Unanswered(all)
	}
	return all
}

// try calls f with a client of one node. It tells whether the node was reached: nothing has happened where it was not.
func (a *AdminCall) try(ctx context.Context, conn *grpc.ClientConn, f func(context.Context, grpc.ClientConnInterface) error) (reached bool, err error) {
	if a.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, a.Timeout)
		defer cancel()
	}
	if err = f(ctx, conn); errors.Is(err, ErrInterrupted) {
		return true, err
	}
	code := status.Code(err)
	reached = code != codes.Unavailable && code != codes.DeadlineExceeded || conn.GetState() == connectivity.Ready
	if until, ok := ctx.Deadline(); ok && code == codes.DeadlineExceeded && time.Until(until) < a.Timeout/10 { // this command's, not one of the node's
		err = fmt.Errorf("%w within %v (--timeout)", errNoAnswer, a.Timeout)
	}
	return reached, err
}

// PrintJSON writes v as one line of JSON.
func PrintJSON(w io.Writer, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode JSON: %w", err)
	}
	_, err = fmt.Fprintf(w, "%s\n", b)
	return err
}

// PrintTable writes rows under a header, in columns. Each cell goes through Text.
func PrintTable(w io.Writer, header []string, rows [][]string) error {
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(t, strings.Join(header, "\t"))
	for _, r := range rows {
		cells := make([]string, len(r))
		for i, cell := range r {
			cells[i] = Text(cell)
		}
		fmt.Fprintln(t, strings.Join(cells, "\t"))
	}
	return t.Flush()
}

// YesNo writes a truth value for a table.
func YesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// Done tells the outcome of a command that changed something.
func (a *AdminCall) Done(cmd *cobra.Command, object any, text string) error {
	if a.JSON {
		return PrintJSON(cmd.OutOrStdout(), object)
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), Text(text))
	return err
}
