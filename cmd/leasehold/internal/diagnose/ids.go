package diagnose

// The ids of the rules that code outside the rule refers to. Operators use the ids in alerts and in findings.silence, so they never change.
const (
	NoQuorum          = "no-quorum"
	NodeDown          = "node-down"
	NodeRevoked       = "node-revoked"
	PeerBlocked       = "peer-blocked"
	Disk              = "disk"
	SourceUnfed       = "source-unfed"
	SourceUnreadable  = "source-unreadable"
	SourceInDoubt     = "source-in-doubt"
	SourceSilent      = "source-silent"
	SourceLagging     = "source-lagging"
	SourceNoRelayData = "source-no-relay-data"
	LeasesFalling     = "leases-falling"
	LeasesNoRelayData = "leases-no-relay-data"
	RelayRefused      = "relay-refused"
	RelayLimit        = "relay-limit"
	RelayCutOff       = "relay-cut-off"
	RelayUnanswered   = "relay-unanswered"
	RelayEmpty        = "relay-empty"
	RelayGone         = "relay-gone"
	RelayBehind       = "relay-behind"
	RelayUnknown      = "relay-unknown"
	RelayNeverAsked   = "relay-never-asked"
	RelayDataUnasked  = "relay-data-unasked"
)
