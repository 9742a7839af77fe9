package events

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/clientinfo"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/nodeclient"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/terminal"
	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/shell"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Object is an event as `leasehold events --json` prints it.
type Object struct {
	Event    string `json:"event"` // begin, move, renew, end, gap, unseen or doubt
	Position string `json:"position"`
	Time     int64  `json:"time"` // when the cluster learned of the event, in seconds since 1970
	Reason   string `json:"reason"`
	clientinfo.EventLease
	LastTransaction int64 `json:"last_transaction,omitempty"`
	Expires         int64 `json:"expires,omitempty"`
	UnseenFrom      int64 `json:"unseen_from,omitempty"`  // of an event that comes late: it has happened at some time since then
	UnseenUntil     int64 `json:"unseen_until,omitempty"` // absent if that is not known yet
}

func objectOf(e *adminv1.LeaseEvent) Object {
	o := Object{strings.ToLower(e.GetKind().String()), e.GetPosition(), e.GetTimeMs() / 1000, e.GetReason(), clientinfo.EventLeaseOf(e.GetLease()),
		e.GetLastTransactionMs() / 1000, e.GetExpiresMs() / 1000, e.GetSeenMs() / 1000, e.GetUntilMs() / 1000}
	switch e.GetKind() {
	case adminv1.LeaseEvent_UNSEEN:
		if e.GetLease() != nil {
			o.Event = "doubt"
		} else {
			o.Source = e.GetProof().GetSource()
		}
	case adminv1.LeaseEvent_DOUBT:
		if o.Reason == leaseevent.Overdue { // its times are those of the doubt
			o.UnseenFrom, o.UnseenUntil, o.LastTransaction, o.Expires = o.LastTransaction, o.Expires, 0, 0
		}
	case adminv1.LeaseEvent_GAP:
		o.Reason = "state-follows"
	case adminv1.LeaseEvent_PRESENT:
		o.Event, o.Reason = "begin", "present"
	case adminv1.LeaseEvent_GAP_END:
		o.Event, o.Reason = "gap", "state-complete"
	}
	return o
}

func (o Object) print(w io.Writer, asJSON bool) error {
	if asJSON {
		return cli.PrintJSON(w, o)
	}
	terminal.Fprintf(w, "%s  %-5s  %s", formatTime(o.Time), o.Event, strings.TrimSpace(o.Address+o.Prefix+"  "+o.Reason))
	for _, f := range o.Fields() {
		if f[1] != "" {
			fmt.Fprintf(w, "  %s %s", f[0], shell.Word(f[1])) // quoted, so that a host name cannot look like several fields
		}
	}
	if o.UnseenFrom != 0 {
		fmt.Fprintf(w, "  unseen_from %s", formatTime(o.UnseenFrom))
	}
	if o.UnseenUntil != 0 {
		fmt.Fprintf(w, "  unseen_until %s", formatTime(o.UnseenUntil))
	}
	_, err := terminal.Fprintf(w, "  position %s\n", o.Position)
	return err
}

func formatTime(seconds int64) string { return time.Unix(seconds, 0).UTC().Format(time.RFC3339) }

// Command returns the command `leasehold events`.
func Command() *cobra.Command {
	var call cli.AdminCall
	request := &adminv1.FollowRequest{Doubts: true}
	c := &cobra.Command{
		Use:   "events",
		Short: "Print leases as they begin, move and end",
		Long: "Print a line when a lease begins, moves to another line, or ends, until Ctrl-C. If a node fails, the command goes on at another.\n" +
			"If no node has the events after its position, it prints a gap and then all leases. It also says when a source was unseen, and\n" +
			"which lease is in doubt. It needs the role support or operator.",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			w, begun, warned := bufio.NewWriter(cmd.OutOrStdout()), false, false
			return nodeclient.FollowEvents(cmd.Context(), call, request, func(m *adminv1.FollowResponse) error {
				begun, warned = true, false
				for _, e := range m.GetEvents() {
					if err := objectOf(e).print(w, call.JSON); err != nil {
						return err
					}
				}
				return w.Flush()
			}, func(err error) error {
				if !begun {
					return err
				} else if !warned {
					fmt.Fprintf(cmd.ErrOrStderr(), "leasehold: no node sends events; trying again: %s\n", terminal.Lines(err.Error()))
				}
				warned = true
				return nil
			})
		},
	}
	call.Flag = cli.AddNodesFlag(c, &call.Cluster, "")
	c.Flags().BoolVar(&call.JSON, "json", false, "print JSON")
	c.Flags().StringVar(&request.From, "from", "", "go on after the event with this position; 0: begin with all leases")
	c.Flags().BoolVar(&request.Renewals, "renewals", false, "also print renewals")
	return c
}
