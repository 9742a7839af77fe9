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

// Error says who may make the call that is refused, and who has tried.
func (r *refusal) Error() string { return r.why }

// GRPCStatus is what a gRPC client is told whose call is refused.
func (r *refusal) GRPCStatus() *status.Status { return status.New(r.code, r.why) }

// judge says why a caller may not do what the rule is for; nil where it may. The request is nil before it has come: then the caller passes
// if some request might.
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

// isPassedOn reports whether a request says that a node passes it on.
func isPassedOn(request any) bool {
	switch r := request.(type) {
	case *ingestv1.FeedRequest:
		return r.GetHello().GetForwarded()
	case interface{ GetForwarded() bool }:
		return r.GetForwarded()
	}
	return false
}

// only says who may: "only an operator or a node may remove a member of the cluster".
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
