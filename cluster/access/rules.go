package access

import (
	"fmt"
	"strings"

	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"

	"github.com/leasehold/leasehold/cluster/audit"
	"github.com/leasehold/leasehold/cluster/mtls"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	peerv1 "github.com/leasehold/leasehold/proto/peer/v1"
)

// rule defines which roles may call a gRPC method or an HTTP route.
type rule struct {
	does     string       // describes the call; completes the sentence "only an operator may ..."
	roles    []mtls.Role  // the roles that are allowed
	passedOn bool         // nodes may forward the call to the leader, and then set the request's field forwarded
	public   bool         // open to all callers, even without a certificate and in clear text
	action   audit.Action // the action in the audit log; empty: only refused calls are logged
	repeated bool         // programs repeat the call automatically, so its audit lines are rate-limited

	endless    bool // the stream is in the audit log when it begins, and not when it ends
	diagnostic bool // a node whose own certificate is revoked still answers, so that operators can find that out
}

// onlyNodes reports whether the call is one of the cluster's own protocol.
func (r *rule) onlyNodes() bool { return len(r.roles) == 1 && r.roles[0] == mtls.Node }

// methodRules is the table of the methods of gRPC.
func methodRules() map[string]rule {
	node, feeder := []mtls.Role{mtls.Node}, []mtls.Role{mtls.Feeder}
	operator, looksOn := []mtls.Role{mtls.Operator}, []mtls.Role{mtls.Operator, mtls.Reader, mtls.Support, mtls.Node} // Node: root on a node's machine may use the node's certificate to look at the cluster
	// The role Node may also make the calls that manage the cluster. Refusing them would not help, because a node could claim that it forwards an
	// operator's call. docs/security.md says what a node's key allows.
	manages := []mtls.Role{mtls.Operator, mtls.Node}
	seesCustomers := []mtls.Role{mtls.Operator, mtls.Support}
	everyRole := []mtls.Role{mtls.Node, mtls.Feeder, mtls.Operator, mtls.Reader, mtls.Support}
	return map[string]rule{
		peerv1.Peer_ReadIndex_FullMethodName: {does: "ask the leader how far its log is", roles: node},
		peerv1.Peer_Term_FullMethodName:      {does: "ask for a node's clocks", roles: node},
		peerv1.Peer_Describe_FullMethodName:  {does: "ask a node about itself", roles: node},

		ingestv1.Proofs_Prove_FullMethodName: {does: "ask the agents for a look", roles: node},
		ingestv1.Ingest_Feed_FullMethodName:  {does: "send leases", roles: feeder, passedOn: true, action: audit.Feed, repeated: true, endless: true},

		adminv1.Admin_Join_FullMethodName:               {does: "add a member to the cluster", roles: manages, passedOn: true, action: audit.Join, repeated: true},
		adminv1.Admin_Leave_FullMethodName:              {does: "have a node leave the cluster", roles: operator, action: audit.Leave},
		adminv1.Admin_Remove_FullMethodName:             {does: "remove a member of the cluster", roles: manages, passedOn: true, action: audit.Remove},
		adminv1.Admin_TransferLeadership_FullMethodName: {does: "transfer leadership", roles: manages, passedOn: true, action: audit.TransferLeadership},
		adminv1.Sources_Forget_FullMethodName:           {does: "forget leases of a source", roles: operator, passedOn: true, action: audit.ForgetSource},
		adminv1.Grace_SetGrace_FullMethodName:           {does: "set the grace time of overdue leases", roles: operator, passedOn: true, action: audit.SetGrace},

		adminv1.Policy_Get_FullMethodName:     {does: "read the policy", roles: operator, passedOn: true},
		adminv1.Policy_Preview_FullMethodName: {does: "try a change of the policy", roles: operator, passedOn: true},
		adminv1.Policy_Change_FullMethodName:  {does: "change the policy", roles: operator, passedOn: true, action: audit.ChangePolicy},
		adminv1.Policy_Files_FullMethodName:   {does: "list the stanzas in the nodes' files", roles: looksOn},

		adminv1.Monitor_GetOverview_FullMethodName: {does: "see the findings", diagnostic: true, roles: looksOn},
		adminv1.Monitor_GetFacts_FullMethodName:    {does: "ask a node about itself", roles: node},

		adminv1.Relays_ListRelays_FullMethodName:     {does: "list the relays", roles: looksOn}, // the service hides customers' values from readers
		adminv1.Relays_CountLeases_FullMethodName:    {does: "count the leases", roles: looksOn},
		adminv1.Relays_CountLinks_FullMethodName:     {does: "count the leases", roles: looksOn},
		adminv1.Relays_ListRequestors_FullMethodName: {does: "ask a node about its requestors", roles: node},

		adminv1.Admin_Status_FullMethodName:  {does: "see the state of the cluster", diagnostic: true, roles: everyRole}, // an agent that copies leases from another server checks that this is not its own cluster
		adminv1.Admin_Members_FullMethodName: {does: "list the members", roles: looksOn},                                 // a new node looks for its address among them
		adminv1.Admin_Links_FullMethodName:   {does: "list the links", roles: looksOn},
		adminv1.Admin_Sources_FullMethodName: {does: "list the sources", roles: looksOn, passedOn: true},

		adminv1.Admin_ListBindings_FullMethodName:  {does: "list bindings", roles: operator, action: audit.ListBindings},
		adminv1.Admin_ListConflicts_FullMethodName: {does: "list conflicts between sources", roles: operator, action: audit.ListConflicts},
		adminv1.Admin_SaveSnapshot_FullMethodName:  {does: "save a snapshot", roles: manages, action: audit.SaveSnapshot}, // for the timer of backups; a node has all of it on its disk

		adminv1.Search_Find_FullMethodName:          {does: "search for clients", roles: seesCustomers, action: audit.Search},
		adminv1.Events_Follow_FullMethodName:        {does: "follow the events of leases", roles: seesCustomers, action: audit.FollowEvents, repeated: true, endless: true},
		adminv1.Events_ReportArchive_FullMethodName: {does: "report on an archive", roles: seesCustomers},

		adminv1.EventKeeping_KeepEvents_FullMethodName: {does: "tell the leader of a reader of events", roles: node},

		adminv1.Revocations_Revoke_FullMethodName:          {does: "revoke a certificate", roles: operator, passedOn: true, action: audit.Revoke},
		adminv1.Revocations_PlanRevocation_FullMethodName:  {does: "revoke a certificate", roles: operator, passedOn: true},
		adminv1.Revocations_Unrevoke_FullMethodName:        {does: "take back a revocation", roles: operator, passedOn: true, action: audit.Unrevoke},
		adminv1.Revocations_ListRevocations_FullMethodName: {does: "list the revoked certificates", diagnostic: true, roles: []mtls.Role{mtls.Operator, mtls.Node}}, // a node that was away asks the others
		adminv1.Revocations_NodeCertificate_FullMethodName: {does: "ask a node for its certificate", roles: node},

		healthv1.Health_Check_FullMethodName: {does: "ask whether a node is ready", diagnostic: true, roles: everyRole},
		healthv1.Health_List_FullMethodName:  {does: "ask whether a node is ready", diagnostic: true, roles: everyRole},
		healthv1.Health_Watch_FullMethodName: {does: "ask whether a node is ready", diagnostic: true, roles: everyRole},

		reflectionv1.ServerReflection_ServerReflectionInfo_FullMethodName: {does: "list the methods of gRPC", roles: operator},
	}
}

// routeRules returns the rules of the HTTP routes. A route that ends with a slash matches all paths below it.
func routeRules() map[string]rule {
	return map[string]rule{
		"/livez":        {public: true},
		"/readyz":       {public: true},
		"/readyz/voter": {public: true},
		"/readyz/watch": {public: true},
		"/metrics":      {does: "read the metrics", roles: []mtls.Role{mtls.Operator, mtls.Reader, mtls.Support}},
		"/debug/pprof/": {does: "read profiles of the process", roles: []mtls.Role{mtls.Operator}},
	}
}

// ruleOf returns the rule of a method or a route. If there is none, it returns a rule that refuses every caller.
func ruleOf(rules map[string]rule, name string) rule {
	if r, ok := rules[name]; ok {
		return r
	}
	for above, r := range rules {
		if strings.HasSuffix(above, "/") && strings.HasPrefix(name, above) {
			return r
		}
	}
	return rule{does: fmt.Sprintf("call %.100q", name)} // the name comes from the caller
}
