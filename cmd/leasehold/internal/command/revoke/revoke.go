package revoke

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/internal/revocation"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Commands returns the commands revoke, revoked and unrevoke of `leasehold tls`.
func Commands() []*cobra.Command {
	return []*cobra.Command{revokeCommand(), revokedCommand(), unrevokeCommand()}
}

// revoker is one run of `leasehold tls revoke`.
type revoker struct {
	call   cli.AdminCall
	before string
	yes    bool
}

func revokeCommand() *cobra.Command {
	var r revoker
	c := &cobra.Command{
		Use:   "revoke CERTIFICATE-FILE|NAME",
		Short: "Make all nodes refuse a certificate, and end its connections",
		Long: "Make all nodes refuse a certificate of a node, feeder, operator, reader, support or relay, at every port, and end its connections.\n\n" +
			"A file revokes that one certificate. NAME revokes all that were issued to this holder until now, also one that you have just\n" +
			"renewed; those that you make afterwards work. ROLE/NAME does so for one role: node, feeder, operator, reader, support or relay. The\n" +
			"cluster does not know which certificates exist, so check the spelling. After a renewal, --before with the new certificate\n" +
			"revokes its holder's older ones.\n\n" +
			"The command asks first if the certificate is your own, or if the quorum needs its node.",
		Example: "  leasehold tls revoke operator/alice\n  leasehold tls revoke tls/bng-1.example.net.pem\n  leasehold tls revoke --before cluster-tls/node1.pem",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var t *adminv1.RevocationTarget
			switch {
			case (len(args) == 1) == (r.before != ""):
				return cli.WithUsage(cmd, errors.New("set what to revoke: either CERTIFICATE-FILE, NAME, or --before FILE"))
			case r.before != "":
				t, err = targetOlderThan(r.before)
			default:
				t, err = parseTarget(args[0], time.Now())
			}
			if err != nil {
				return err
			}
			return r.run(cmd, t)
		},
	}
	r.call.ChangeFlags(c)
	c.Flags().StringVar(&r.before, "before", "", "file of a certificate that stays valid: revoke all that its holder got before it")
	c.Flags().BoolVar(&r.yes, "yes", false, "do not ask, even for your own certificate or a node that the quorum needs")
	return c
}

func (r *revoker) run(cmd *cobra.Command, t *adminv1.RevocationTarget) error {
	ctx := cmd.Context()
	e, err := revocation.OfTarget(t, time.Now())
	if err != nil {
		return err
	}
	if r.call.As, err = r.call.Flag.Credentials(nil); err != nil {
		return err
	}
	var plan *adminv1.PlanRevocationResponse
	if err := callRevocations(ctx, &r.call, func(ctx context.Context, c adminv1.RevocationsClient) (err error) {
		plan, err = c.PlanRevocation(ctx, &adminv1.PlanRevocationRequest{Target: t})
		return err
	}); err != nil {
		return err
	}
	own := r.call.As != nil && e.Covers(r.call.As.Certificate(), string(mtls.Operator))
	shutOut := nodeNames(plan, (*adminv1.AffectedNode).GetShutOut)
	if own {
		if err := r.confirm(cmd, "this revokes the certificate that you use now; only another certificate of an operator can take it back"); err != nil {
			return err
		}
	}
	if plan.GetEndsQuorum() {
		if err := r.confirm(cmd, "the quorum needs "+shutOut+": the cluster will answer no relay until new certificates are installed, and unrevoke will not work"); err != nil {
			return err
		}
	} else if shutOut != "" {
		if err := r.moveToRemainingNodes(ctx, plan.GetNodes()); err != nil {
			return err
		}
	}
	if e, err = r.send(ctx, &adminv1.RevokeRequest{Target: t, Force: plan.GetEndsQuorum()}, e, own); err != nil {
		return err
	}
	if shutOut != "" {
		terminal.Fprintf(cmd.ErrOrStderr(), "leasehold: this shuts out %s: stop it. Then install a new certificate there, or take it out of the cluster forever with `leasehold remove`\n", shutOut)
	}
	if open := nodeNames(plan, (*adminv1.AffectedNode).GetClearText); open != "" && e.Role != revocation.Relay {
		terminal.Fprintf(cmd.ErrOrStderr(), "leasehold: cluster.tls.mode is not required on %s: the cluster's own ports there need no certificate\n", open)
	}
	return r.call.Done(cmd, e, "revoked "+e.String())
}

// send revokes a certificate, and returns the stored entry. Revoking the caller's own certificate may close the connection before the
// answer arrives, so a failed call is repeated. If the nodes then refuse the certificate, the revocation has succeeded.
func (r *revoker) send(ctx context.Context, request *adminv1.RevokeRequest, e revocation.Entry, own bool) (revocation.Entry, error) {
	revoke := func(ctx context.Context, c adminv1.RevocationsClient) error {
		out, err := c.Revoke(ctx, request)
		if err == nil {
			e = revocation.FromWire(out.GetRevocation())[0]
		}
		return err
	}
	err := callRevocations(ctx, &r.call, revoke)
	if err != nil && own {
		if err = callRevocations(ctx, &r.call, revoke); cli.RefusesCertificate(err) {
			self, _ := r.call.As.Own() // without a role in the certificate, only the nodes know the name
			e.Author, e.Time, err = self.Name, time.Now().UTC(), nil
		}
	}
	if err != nil && request.GetForce() {
		err = fmt.Errorf("%w\nThe revocation may be in force all the same: `leasehold tls revoked` shows it", err)
	}
	return e, err
}

// moveToRemainingNodes moves the leadership and this command's connection away from the nodes whose certificates will be revoked. Otherwise the
// revocation could cause an election, and its answer could be lost.
func (r *revoker) moveToRemainingNodes(ctx context.Context, nodes []*adminv1.AffectedNode) error {
	staying := slices.DeleteFunc(slices.Clone(nodes), func(n *adminv1.AffectedNode) bool { return n.GetShutOut() || !n.GetAnswers() || !n.GetVoter() })
	if len(staying) > 0 && !slices.ContainsFunc(staying, (*adminv1.AffectedNode).GetLeader) {
		if err := r.call.Do(ctx, func(ctx context.Context, c adminv1.AdminClient) error {
			_, err := c.TransferLeadership(ctx, &adminv1.TransferLeadershipRequest{To: staying[0].GetId()})
			return err
		}); err != nil {
			return fmt.Errorf("nothing is revoked: hand leadership to %s first: %w", staying[0].GetName(), err)
		}
	}
	var addresses []string
	for _, n := range staying {
		addresses = append(addresses, n.GetGrpcAddress())
	}
	r.call.Cluster = append(addresses, r.call.Cluster...) // the given addresses stay: this machine may reach no others
	return nil
}

// confirm warns the user of a danger, and returns nil if the user accepts it.
func (r *revoker) confirm(cmd *cobra.Command, danger string) error {
	if r.yes {
		return nil
	}
	if f, ok := cmd.InOrStdin().(*os.File); !ok || !term.IsTerminal(int(f.Fd())) {
		return fmt.Errorf("%s\nNothing is revoked. To do it all the same, add --yes", danger)
	}
	terminal.Fprintf(cmd.ErrOrStderr(), "leasehold: %s\nRevoke it? [y/N] ", danger)
	answered := make(chan string, 1)
	go func() { // a read of the terminal cannot be interrupted; it ends with the process
		line, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
		answered <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case answer := <-answered:
		if answer == "y" || answer == "yes" {
			return nil
		}
	case <-cmd.Context().Done():
	}
	return errors.New("nothing is revoked")
}

// nodeNames lists the nodes of a plan for which has returns true.
func nodeNames(plan *adminv1.PlanRevocationResponse, has func(*adminv1.AffectedNode) bool) string {
	var names []string
	for _, n := range plan.GetNodes() {
		if has(n) {
			names = append(names, n.GetName())
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// callRevocations connects to a node by cli.AdminCall.Ask, and calls f with a client of the Revocations service.
func callRevocations(ctx context.Context, call *cli.AdminCall, f func(context.Context, adminv1.RevocationsClient) error) error {
	return call.Ask(ctx, func(ctx context.Context, conn grpc.ClientConnInterface) error {
		return f(ctx, adminv1.NewRevocationsClient(conn))
	})
}
