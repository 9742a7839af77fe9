package access

import adminv1 "github.com/leasehold/leasehold/proto/admin/v1"

// The guard handles the requests of all services, and finds these fields by type assertion.
type (
	exportRequest      interface{ GetExport() bool }
	personRequest      interface{ GetPerson() string }
	forwardableRequest interface{ GetForwarded() bool }
	revocationRequest  interface {
		GetTarget() *adminv1.RevocationTarget
	}
)

var (
	_ exportRequest = (*adminv1.FindRequest)(nil)
	_ personRequest = (*adminv1.FindRequest)(nil)

	_ forwardableRequest = (*adminv1.JoinRequest)(nil)
	_ forwardableRequest = (*adminv1.RemoveRequest)(nil)
	_ forwardableRequest = (*adminv1.TransferLeadershipRequest)(nil)
	_ forwardableRequest = (*adminv1.SourcesRequest)(nil)
	_ forwardableRequest = (*adminv1.ForgetRequest)(nil)
	_ forwardableRequest = (*adminv1.SetGraceRequest)(nil)
	_ forwardableRequest = (*adminv1.RevokeRequest)(nil)
	_ forwardableRequest = (*adminv1.PlanRevocationRequest)(nil)
	_ forwardableRequest = (*adminv1.UnrevokeRequest)(nil)
	_ forwardableRequest = (*adminv1.GetPolicyRequest)(nil)
	_ forwardableRequest = (*adminv1.ChangePolicyRequest)(nil)

	_ revocationRequest = (*adminv1.RevokeRequest)(nil)
	_ revocationRequest = (*adminv1.PlanRevocationRequest)(nil)
	_ revocationRequest = (*adminv1.UnrevokeRequest)(nil)
)
