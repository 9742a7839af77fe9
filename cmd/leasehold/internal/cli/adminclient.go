package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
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
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/dnscache"
	"github.com/leasehold/leasehold/internal/notfresh"
	"github.com/leasehold/leasehold/internal/safejson"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// AdminCall calls a cluster's admin services. It also holds the flags that all commands with such calls share.
type AdminCall struct {
	Cluster []string
	Flag    *NodesFlag // the flag that has set Cluster; nil if the call does not come from a command line
	JSON    bool
	Timeout time.Duration
	As      *mtls.Credentials // the caller's certificate; if nil, the one from Flag is used, or none if Flag is nil too
	Names   *dnscache.Cache   // a cache for long-running programs; if nil, each call resolves the names again
}

// Flags adds --cluster, --json and --timeout to a command.
func (a *AdminCall) Flags(c *cobra.Command) {
	a.Flag = AddNodesFlag(c, &a.Cluster, "")
	c.Flags().BoolVar(&a.JSON, "json", false, "print JSON")
	c.Flags().DurationVar(&a.Timeout, "timeout", 10*time.Second, "give up after this long")
}

// ChangeFlags adds the same flags as Flags, but with the default timeout config.ChangeTimeout. It is for commands that change the policy or the
// revocations.
func (a *AdminCall) ChangeFlags(c *cobra.Command) {
	a.Flags(c)
	a.Timeout, c.Flags().Lookup("timeout").DefValue = config.ChangeTimeout, config.ChangeTimeout.String()
}

// Parts of gRPC's messages about a connection. gRPC turns such errors into a status with only a text, so there is no type to check.
const (
	grpcNotConnected    = "connection error: "
	grpcDialFailed      = "Error while dialing: "
	grpcHandshakeFailed = "authentication handshake failed: "
	grpcNoPreface       = "error reading server preface"
)

// errNoAnswer means that a node has not answered before the timeout. It is always wrapped in another error.
var errNoAnswer = errors.New("no answer")

// ErrAskNext is returned by a callback of Ask if this node cannot know the answer yet, but another node may.
var ErrAskNext = errors.New("it has not joined its cluster yet")

// ErrAskBetter is like ErrAskNext, but the callback already has a usable answer. Ask then skips nodes that do not connect at once.
var ErrAskBetter = fmt.Errorf("%w", ErrAskNext)

// ErrInterrupted means that a callback of Ask has failed halfway, and that no other node can continue the call. The callback wraps it together
// with the cause.
var ErrInterrupted = errors.New("interrupted")

// CallError is the error of a gRPC call. Its message omits the prefixes that gRPC adds.
type CallError struct {
	Err   error
	asked string // the node's address, which the message omits because the caller prints it first
}

// Error returns the message of the node or of the network.
func (e CallError) Error() string {
	message := status.Convert(e.Err).Message()
	if why := explainNoLeader(e.Err); why != "" {
		return why
	}
	if _, dial, ok := strings.Cut(message, grpcDialFailed); ok {
		why := terminal.WithoutAddress(e.asked, strings.TrimSuffix(dial, `"`))
		if strings.HasSuffix(why, syscall.ECONNREFUSED.Error()) && !strings.HasSuffix(e.asked, ":"+config.GRPCPort) {
			why += ": " + adviceCheckPort
		}
		return why
	}
	if why := stripGRPCPrefix(message); why != "" {
		return terminal.WithoutAddress(e.asked, why)
	}
	if strings.Contains(message, grpcNoPreface) {
		return "the port accepts connections, but does not answer in gRPC. Either the node is frozen or overloaded, or the address is wrong: " + adviceCheckPort
	}
	return message
}

// explainNoLeader returns an explanation for the operator if a node cannot answer for its cluster at the moment. It is empty for other errors.
func explainNoLeader(err error) string {
	switch err = rpc.FromStatus(err); {
	case notfresh.Of(err) == notfresh.Behind:
		return "it does not have the newest state of the cluster yet"
	case notfresh.Of(err) == notfresh.Restored:
		return "the cluster was restored or recovered: no node answers until the agents have reported everything; `leasehold status` names the sources"
	case errors.Is(err, cluster.ErrNotFresh), errors.Is(err, cluster.ErrNoLeader):
		return "it knows no leader: the cluster has one only while a majority of its nodes answers"
	}
	return ""
}

// NoLeader reports whether a call has failed because the node knows no leader, or cannot prove that its state is up to date.
func NoLeader(err error) bool { return explainNoLeader(err) != "" }

// isUnreachable reports whether err means that nothing has answered at a node's address. A certificate cannot be the cause of such an error.
func isUnreachable(err error) bool {
	call, _ := errors.AsType[CallError](err)
	return errors.Is(err, errNoAnswer) || strings.Contains(status.Convert(call.Err).Message(), grpcDialFailed)
}

// MayHaveRun reports whether a failed call may still have been carried out, although its error makes Ask try the next node.
func MayHaveRun(err error) bool {
	if status.Code(err) != codes.Unavailable {
		return false
	}
	why := rpc.FromStatus(err)
	refusedByNode := NoLeader(err) || errors.Is(why, cluster.ErrNotLeader) || errors.Is(why, cluster.ErrBusy) || errors.Is(why, certificate.ErrRevoked)
	return !refusedByNode && !strings.Contains(err.Error(), grpcNotConnected)
}

// Unwrap returns the gRPC error, which has the status code.
func (e CallError) Unwrap() error { return e.Err }

// Do calls f with a client for each node in turn, until one node is reachable and can answer. If a node rejects the call, no other node is
// tried, so that the operator sees the error.
func (a *AdminCall) Do(ctx context.Context, f func(context.Context, adminv1.AdminClient) error) error {
	return a.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		return f(ctx, adminv1.NewAdminClient(conn))
	})
}

// Ask is like Do, for any gRPC service.
func (a *AdminCall) Ask(ctx context.Context, f func(context.Context, grpc.ClientConnInterface) error) error {
	as := a.As
	if as == nil {
		var err error
		if as, err = a.Flag.Credentials(nil); err != nil {
			return err
		}
	}
	nodes, err := dial(a.Cluster, as, cmp.Or(a.Names, new(dnscache.Cache)), a.Flag != nil && a.Flag.Local)
	defer nodes.close()
	if err != nil {
		return err
	}
	var errs []error
	silent, leaderless, answered := true, false, false
	for len(nodes.waiting) > 0 {
		addr, conn := nodes.next(ctx)
		if answered && !awaitConnection(ctx, conn) { // a better answer is not worth waiting for a machine that is off
			continue
		}
		reached, err := a.callNode(ctx, conn, f)
		answered = answered || errors.Is(err, ErrAskBetter)
		if err == nil || errors.Is(err, ErrInterrupted) {
			return err
		}
		repeatable := !MayHaveRun(err)
		if _, called := status.FromError(err); called {
			err = CallError{Err: err, asked: addr}
		}
		if again := !reached || errors.Is(err, ErrAskNext) || status.Code(err) == codes.Unavailable; !again || ctx.Err() != nil {
			if errors.Is(err, errNoAnswer) {
				return fmt.Errorf("node %s: %w", addr, err)
			}
			if status.Code(err) == codes.PermissionDenied {
				return fmt.Errorf("%w%s", err, a.Flag.certificateAdvice())
			}
			return err
		}
		if repeatable && nodes.redial(addr, reached) {
			continue
		}
		silent, leaderless = silent && !reached, leaderless || explainNoLeader(err) != ""
		if reached || !a.Flag.isExtraDevAddress(addr) {
			errs = append(errs, fmt.Errorf("node %s: %w", addr, err))
		}
	}
	all := errors.Join(errs...)
	switch {
	case leaderless:
		return fmt.Errorf("%w\n`leasehold status` shows which nodes answer", all)
	case silent:
		if flag := a.Flag; flag != nil && flag.hint == "" && flag.Identity == (config.Identity{}) && strings.Contains(all.Error(), adviceUseTLS) {
			flag.hint = copyClientAdvice
		}
		return a.Flag.Unanswered(all)
	}
	return all
}

// callNode calls f with the connection to one node. If reached is false, the node has not received the call.
func (a *AdminCall) callNode(ctx context.Context, conn *grpc.ClientConn, f func(context.Context, grpc.ClientConnInterface) error) (reached bool, err error) {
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
	if until, ok := ctx.Deadline(); ok && code == codes.DeadlineExceeded && time.Until(until) < a.Timeout/10 { // the command's timeout, not a timeout in the node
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
	_, err = fmt.Fprintf(w, "%s\n", safejson.Escape(b))
	return err
}

// PrintTable writes rows under a header, in columns. Each cell goes through terminal.Text.
func PrintTable(w io.Writer, header []string, rows [][]string) error {
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(t, strings.Join(header, "\t"))
	for _, r := range rows {
		cells := make([]string, len(r))
		for i, cell := range r {
			cells[i] = terminal.Text(cell)
		}
		fmt.Fprintln(t, strings.Join(cells, "\t"))
	}
	return t.Flush()
}

// YesNo formats a bool for a table.
func YesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// Done prints the result of a command that has changed something: object with --json, else text.
func (a *AdminCall) Done(cmd *cobra.Command, object any, text string) error {
	if a.JSON {
		return PrintJSON(cmd.OutOrStdout(), object)
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), terminal.Text(text))
	return err
}
