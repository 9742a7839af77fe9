package diagnose

import (
	"slices"
	"time"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// This file decides whether a pair of DHCP servers is well. It lists the few states that are; any other that lasts is not.

// The modes of a pair, and those states of a server that several rules name. Kea's normal state has the name of its mode.
const (
	hotStandby, loadBalancing, passiveBackup = "hot-standby", "load-balancing", "passive-backup"
	dhcpdFailover                            = "failover"

	partnerDown, terminated, syncing    = "partner-down", "terminated", "syncing"
	inMaintenance, partnerInMaintenance = "in-maintenance", "partner-in-maintenance"
	backupState, stoppedState           = "backup", "stopped"
)

// relationship is what the agents know of two servers that share their clients.
type relationship struct {
	name, mode string
	own, other server        // an agent reports of own
	patience   time.Duration // how long an ordinary restart may take
}

// server is one side of a relationship. Without a report of its own, it has what its partner has heard.
type server struct {
	name, state string   // state is empty if nobody hears the server
	scopes      []string // Kea: whose clients it takes
	disabledBy  string

	unusualFor    time.Duration // since it has seen the pair outside its normal state; 0: it sees nothing unusual, or does not report
	reports       bool
	missesPartner bool
	hasGivenUp    bool // it has missed its partner for max-response-delay
	sendsNoLeases bool
	syncsNoLeases bool
	normalFor     time.Duration
	agent         *adminv1.Agent // the server's agent; nil if no agent reports this server's side of the relationship
	isHub         bool           // whether the server is in more than one relationship

	isAnnounced  bool // an operator has said that it is down
	isUnreadable bool // its agent warns of it already
}

func (s *server) runs() bool { return s.state != "" && s.state != stoppedState }

// verdict has the two answers about a relationship, and whether it needs a warning by now.
type verdict struct{ serves, shares, warns bool }

// judge decides about a relationship. The first row that applies counts:
//
//	the pair                                                         a warning
//	serves all clients, and shares its leases in its normal state    never
//	serves all, and its absent server is announced or warned of      never
//	serves all, and a new dhcpd waits for the MCLT                   never
//	is set up to share nothing, or has given up a dead partner       at once, unless that partner's clients are served
//	is in any other state                                            when that has lasted longer than a restart takes
func (r *relationship) judge() verdict {
	v := verdict{serves: r.servesAll(), shares: r.sharesLeases()}
	isAbsent := !r.other.runs()
	switch {
	case v.serves && v.shares && r.isNormal(&r.own) && (r.isNormal(&r.other) || r.mode == passiveBackup):
	case v.serves && isAbsent && (r.other.isAnnounced || r.other.isUnreadable):
	case v.serves && r.findState("recover-wait") != nil && !r.isCut():
	case r.own.sendsNoLeases, r.other.sendsNoLeases, !v.serves && isAbsent && r.own.hasGivenUp:
		v.warns = true
	case v.serves && isAbsent: // its machine may be restarting
		v.warns = r.unusualFor() >= max(r.patience, absenceGrace)
	case v.serves && r.findState(inMaintenance) != nil: // the operator is about to stop it
		v.warns = r.unusualFor() >= max(r.patience, time.Minute)
	default:
		v.warns = r.unusualFor() >= r.patience
	}
	return v
}

// answersClients reports whether the server is in a state in which it gives leases.
func (r *relationship) answersClients(s *server) bool {
	states := []string{r.mode, "communication-recovery", partnerDown, partnerInMaintenance, terminated}
	if r.mode == dhcpdFailover {
		states = []string{"normal", "communications-interrupted", partnerDown} // these states are from dhcp_failover_set_service_state in dhcpd's server/failover.c
	}
	return s.disabledBy == "" && slices.Contains(states, s.state)
}

// servesAll reports whether each client has a server. Nobody sees whether its relay reaches that server.
func (r *relationship) servesAll() bool {
	n := r.countServedScopes()
	return n > 1 || (n == 1 && r.mode != loadBalancing)
}

func (r *relationship) countServedScopes() int {
	switch {
	case r.mode == dhcpdFailover && r.find(r.answersClients) != nil: // a dhcpd serves all clients when its partner is not in the normal state
		return 1
	case r.findState(syncing) != nil: // a syncing server disables its partner's DHCP service; Kea before 3.0 does not report that
		return 0
	}
	served := map[string]bool{}
	for _, s := range r.servers() {
		for _, scope := range s.scopes {
			if r.answersClients(s) {
				served[scope] = true
			}
		}
	}
	return len(served)
}

// sharesLeases reports whether each server gets the leases of the other. Kea does not show whether a backup gets them.
func (r *relationship) sharesLeases() bool {
	switch {
	case r.own.sendsNoLeases || r.other.sendsNoLeases:
		return false
	case r.mode == passiveBackup:
		return r.own.state == passiveBackup
	case r.isCut():
		return false
	}
	handsOver := r.findState(inMaintenance) != nil && r.findState(partnerInMaintenance) != nil
	return handsOver || (r.own.state == r.normalState() && r.other.state == r.normalState())
}

func (r *relationship) normalState() string {
	if r.mode == dhcpdFailover {
		return "normal"
	}
	return r.mode
}

func (r *relationship) isNormal(s *server) bool {
	return s.state == r.normalState() && s.disabledBy == ""
}
func (r *relationship) isCut() bool        { return r.own.missesPartner || r.other.missesPartner }
func (r *relationship) servers() []*server { return []*server{&r.own, &r.other} }

// findState returns a server that is in the state, or nil.
func (r *relationship) findState(state string) *server {
	return r.find(func(s *server) bool { return s.state == state })
}

func (r *relationship) find(is func(*server) bool) *server {
	if i := slices.IndexFunc(r.servers(), is); i >= 0 {
		return r.servers()[i]
	}
	return nil
}

// unusualFor returns how long the present trouble has lasted. A server that starts, or gets on with a sync, begins anew,
// whatever its partner has seen before.
func (r *relationship) unusualFor() time.Duration {
	seesAllNormal := r.find(func(s *server) bool { return s.reports && s.unusualFor == 0 }) != nil
	if seesAllNormal && r.own.state != r.other.state && r.mode != dhcpdFailover { // Kea is asked seldom, so one report is out of date
		return 0
	}
	if r.own.unusualFor > 0 && r.other.unusualFor > 0 {
		return min(r.own.unusualFor, r.other.unusualFor)
	}
	return max(r.own.unusualFor, r.other.unusualFor)
}
