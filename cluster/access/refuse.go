package access

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster/mtls"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// refusal is the error of a call that is refused.
type refusal struct {
	code codes.Code
	why  string
}

// Error returns the reason for the refusal, usually with the allowed roles and the caller's identity.
func (r *refusal) Error() string { return r.why }

// GRPCStatus returns the status that the refused gRPC client receives.
func (r *refusal) GRPCStatus() *status.Status { return status.New(r.code, r.why) }

// judge returns why the rule refuses a caller, or nil if the caller is allowed. request is nil if it has not arrived yet; the
// caller is then allowed if any request could be allowed.
func (r *rule) judge(who mtls.Identity, request any) *refusal {
	if r.public {
		return nil
	}
	feed, _ := request.(*ingestv1.FeedRequest)
	passed := isPassedOn(request)
	switch {
	case len(r.roles) == 0:
		return &refusal{codes.PermissionDenied, "nobody may " + r.does + ": no rule says who"}
	case who.Role == "":
		return &refusal{codes.Unauthenticated, r.only() + ", and the caller shows no certificate with a role"}
	case passed && who.Role != mtls.Node:
		return &refusal{codes.PermissionDenied, fmt.Sprintf("only a node may pass calls on (forwarded: true); this is %s", who)}
	case r.passedOn && who.Role == mtls.Node && (passed || request == nil):
		return nil
	case !slices.Contains(r.roles, who.Role):
		return &refusal{codes.PermissionDenied, fmt.Sprintf("%s; this is %s", r.only(), who)}
	case feed != nil && !who.MayFeed(feed.GetHello().GetSource()):
		return &refusal{codes.PermissionDenied, fmt.Sprintf("%s may not send leases of source %.100q; its sources: %s",
			who, feed.GetHello().GetSource(), cmp.Or(strings.Join(who.Sources, ", "), "none"))}
	}
	return nil
}

// isPassedOn reports whether a request is marked as forwarded by a node.
func isPassedOn(request any) bool {
	switch r := request.(type) {
	case *ingestv1.FeedRequest:
		return r.GetHello().GetForwarded()
	case forwardableRequest:
		return r.GetForwarded()
	}
	return false
}

// only returns a sentence that lists the allowed roles: "only an operator or a node may remove a member of the cluster".
func (r *rule) only() string {
	var roles []string
	for _, role := range r.roles {
		article := "a "
		switch role {
		case mtls.Operator:
			article = "an "
		case mtls.Support:
			article = ""
		}
		roles = append(roles, article+string(role))
	}
	who := roles[len(roles)-1]
	if others := roles[:len(roles)-1]; len(others) > 0 {
		who = strings.Join(others, ", ") + " or " + who
	}
	return fmt.Sprintf("only %s may %s", who, r.does)
}
