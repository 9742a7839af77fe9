package diagnose

import (
	"fmt"
	"slices"
	"strings"
)

// Kea refuses a command in some states, and in others takes it and does harm. So a cure names one only for a state in which it was tried with
// real servers: see TestCuresOfAPair.

const (
	seePairStates = "See A pair that is not well in docs/monitoring.md."
	seeDhcpdAlone = "See A dhcpd that waits for its partner in docs/isc-dhcpd.md."
	cureAnyPair   = "Look whether both servers run and reach each other, and read their logs. " + seePairStates
)

// cure returns what to do about a relationship that is not well.
func (r *relationship) cure(v verdict) string {
	disabled := r.find(func(s *server) bool { return s.disabledBy == "user" })
	switch noDatabase := r.find(func(s *server) bool { return s.disabledBy == "database" }); {
	case r.own.sendsNoLeases || r.other.sendsNoLeases:
		return `Look at "send-lease-updates" in the HA hook of both servers. Only servers that share a database may have it false.`
	case noDatabase != nil:
		return "Look at the database of " + noDatabase.name + ": Kea has lost its connection to it."
	case disabled != nil:
		return "Somebody has disabled it. If that work is done, send `dhcp-enable` to " + disabled.name + ". " + seePairStates
	case r.findState(terminated) != nil:
		return "Their clocks differ by more than a minute, or they have refused too many of each other's leases: see their logs. " + warnClockStep +
			" Correct the cause. Then stop both Keas, and start them again. Do not restart only one: it would serve nobody."
	case !r.other.runs() && r.own.state != passiveBackup:
		return r.cureAbsence(v)
	case r.own.disabledBy == "updates", r.other.disabledBy == "updates":
		return "Kea answers a client only when its partner has the lease. Look for HA_LEASE_UPDATE in their logs, and whether their line loses large packets (MTU)."
	case r.isCut() && r.mode != passiveBackup:
		return "Both servers run, so do not hand any clients over. Repair the connection between the two: look at firewalls, and at their logs. " +
			"Also look whether the relays reach both. " + seePairStates
	case r.findState(inMaintenance) != nil && r.findState(partnerInMaintenance) != nil: // after ha-maintenance-cancel, Kea may return to these states
		return fmt.Sprintf("Stop Kea at %s. If it needs no maintenance, start it again when %s is in the state partner-down.",
			r.findState(inMaintenance).name, r.findState(partnerInMaintenance).name)
	case r.findState(syncing) != nil, r.findState("waiting") != nil:
		return "They hear each other, but the sync of leases does not end. If their logs have no HA_SYNC_FAILED, it may only be slow. " +
			"Otherwise check whether their line loses large packets (MTU), and whether both have the hook lease_cmds."
	}
	return cureAnyPair
}

// cureAbsence is the cure if only one server is seen. The other may run all the same, behind a line that has failed.
func (r *relationship) cureAbsence(v verdict) string {
	own, other := r.own.name, r.other.name
	start := fmt.Sprintf("If %s runs, repair its connections to %s and to the nodes. Otherwise start it. ", other, own)
	switch {
	case !r.own.runs():
		return "Start the servers, and read their logs."
	case v.serves:
		return start + "If it stays down, tell the cluster. See Take one server of a pair down in docs/maintenance.md."
	case r.own.state == backupState:
		return "Start " + other + ". A backup never serves clients."
	case r.mode == dhcpdFailover:
		return start + "Only if it stays down, make " + own + " serve alone. " + seeDhcpdAlone
	case r.own.isHub:
		return start + "Send no command to " + own + ": it is a hub, and would apply it to all branches. See docs/kea.md#hub-and-spokes."
	case r.own.state == inMaintenance:
		return "The clients were handed to the wrong server. Restart Kea at " + own + ". It takes over after max-response-delay."
	case r.own.state == partnerDown && r.name != "":
		return start + fmt.Sprintf("Only if it stays down, send `ha-scopes` with the arguments %s to %s. ", r.formatScopes(), own) + seePairStates
	case slices.Contains([]string{hotStandby, loadBalancing, "communication-recovery"}, r.own.state):
		return start + "Only if it stays down, send `ha-maintenance-start` to " + own + ". " + seePairStates
	}
	return start + seePairStates
}

// formatScopes returns the arguments of ha-scopes with which one server takes all clients.
func (r *relationship) formatScopes() string {
	primary, secondary, _ := strings.Cut(r.name, "/")
	if r.mode == loadBalancing {
		return fmt.Sprintf(`{"scopes": [%q, %q]}`, primary, secondary)
	}
	return fmt.Sprintf(`{"scopes": [%q]}`, primary)
}
