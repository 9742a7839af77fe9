package diagnose

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// serverRules are about DHCP servers that run, and give no leases. Their agents report the reasons.
func serverRules() []Rule {
	return []Rule{{
		ID: ServerNoSocket, About: Source, Severity: Warning, Alert: time.Minute,
		Find: findServerProblems(ingestv1.ProblemNoSocket, "The DHCP server of %s could not open a socket", ""),
		Means: "Kea says that it could not open a socket for clients, as when it started before its interface was up. " +
			"If it listens on all interfaces (`*`), this is found only while it hears no client.",
		Effect: "This server neither gives nor renews leases on that interface.",
		Cure: `Bring the interface up, or take it out of Kea's "interfaces", and restart Kea. ` +
			`So that Kea waits for it at the next boot, set "service-sockets-max-retries": 1000 in its "interfaces-config".`,
	}, {
		ID: ServerDiskFull, About: Source, Severity: Warning, Alert: time.Minute,
		Find:   findServerProblems(ingestv1.ProblemDiskFull, "The disk of the DHCP server of %s is full", ""),
		Means:  "The disk of the lease file that Kea's agent follows has less than 1 MiB free, or no free inodes.",
		Effect: "A server that cannot write a lease neither gives nor renews it.",
		Cure: "Make room on that disk (`df`, `df -i`), but delete no lease file. " +
			"If Kea has logged that new leases will not persist, a restart loses leases: reload the agent, wait for its resync, and then restart one Kea at a time. " +
			"Otherwise restart Kea only if it still logs that it failed to write. " +
			"Kea may write leases that it has refused meanwhile: they count until they run out. Half a line stays until Kea's next cleanup (lfc-interval).",
	}, {
		ID: PairNotServing, About: Source, Severity: Warning, Alert: time.Minute, Find: pairNotServing,
		Means:  "No server of a pair is seen to serve some of its clients, for longer than a restart takes. It is critical if it is seen to serve nobody.",
		Effect: "New customers get no lease, and the others go offline when theirs end. With load-balancing, that may be half of them.",
		Cure:   cureAnyPair,
	}, {
		ID: PairDegraded, About: Source, Severity: Warning, Alert: time.Minute, Find: func(o *adminv1.Overview) []*Finding { return findUnwellPairs(o, true) },
		Means: "A pair is not in its normal state, for longer than a restart takes. Usually its servers do not exchange leases.",
		Effect: "When the server that serves fails, its partner may not take over, or may give addresses in use to other customers. " +
			"Customers whose relays do not reach the server that serves get no lease now.",
		Cure: cureAnyPair,
	}, {
		ID: "pair-differs", About: Source, Severity: Warning, Alert: 5 * time.Minute, Find: pairDiffers,
		Means:  "One server of a pair lacks subnets, subnet ids, pools or leases of the other. Or a Kea with a lease file fetches no leases when it returns.",
		Effect: effectUnsharedLeases + " Kea gives no lease in a subnet that its partner lacks.",
		Cure:   "Give both servers the same subnets and pools. " + cureUnsharedLeases,
	}, {
		ID: SubnetGone, About: Link, Severity: Warning, Alert: time.Minute,
		Find:   findServerProblems(ingestv1.ProblemSubnetGone, "", "The DHCP server of %s no longer has the subnet %s"),
		Means:  "Kea has leases in force of a subnet that is not in its configuration, and no other subnet has their link.",
		Effect: "New customers on this link get no lease, and the others go offline when theirs end.",
		Cure: "Put the subnet back, with the same id, and reload Kea. If it is gone on purpose, wait until its leases have run out. " +
			"If you delete them at each server, they end at once, also for clients that still use them.",
	}, {
		ID: PoolExhausted, About: Link, Severity: Warning, Alert: time.Minute, Find: poolExhausted,
		Means: "Kea has searched a client's pools in vain at two checks within three minutes, although the link's pools together are not full. " +
			"Clients whose classes allow no pool do not count.",
		Effect: "Some new customers get no lease.",
		Cure: "Kea's log names the clients and their classes, as ALLOC_ENGINE_V6_ALLOC_FAIL or ALLOC_ENGINE_V4_ALLOC_FAIL. " +
			"Enlarge the pool of that class, or look for reservations that take up its free addresses. " +
			"If you have just freed addresses, this ends by itself within three minutes.", Commands: []string{"leasehold links"},
	}}
}

// findServerProblems returns a function for Rule.Find, which reports each source or link of which a connected agent has a problem with the code.
// The titles are formats for the source's name, and for that and the link.
func findServerProblems(code, sourceTitle, linkTitle string) func(*adminv1.Overview) []*Finding {
	return func(o *adminv1.Overview) (out []*Finding) {
		bySubject := map[string]*Finding{}
		for _, s := range o.GetSources().GetSources() {
			for _, a := range s.GetAgents() {
				for _, p := range a.GetProblems() {
					if p.GetCode() != code || !a.GetConnected() || a.GetMaintenanceMs() != 0 {
						continue
					}
					subject, evidence := cmp.Or(p.GetLink(), s.GetName()), "agent "+a.GetInstance()+": "+p.GetText()
					if f := bySubject[subject]; f != nil {
						f.Evidence += "; " + evidence
						continue
					}
					f := &Finding{About: Source, Subject: subject, Evidence: evidence}
					if p.GetLink() != "" && linkTitle != "" {
						f.About, f.Title = Link, fmt.Sprintf(linkTitle, s.GetName(), p.GetLink())
					} else {
						f.Title = fmt.Sprintf(cmp.Or(sourceTitle, "The DHCP server of %s turns clients away"), s.GetName())
					}
					bySubject[subject], out = f, append(out, f)
				}
			}
		}
		return out
	}
}

func poolExhausted(o *adminv1.Overview) []*Finding {
	all := findServerProblems(ingestv1.ProblemPoolExhausted, "", "The DHCP server of %s turns clients away on the link %s")(o)
	return slices.DeleteFunc(all, func(f *Finding) bool { // pool-full says more
		return slices.ContainsFunc(o.GetRelays().GetCounts().GetLinkPools(), func(p *adminv1.PoolCount) bool {
			return p.GetPrefix() == f.GetSubject() && PoolSeverity(p.GetUsed()) == Critical
		})
	})
}

// turnsClientsAway reports whether a rule is about a DHCP server that gives no leases.
func turnsClientsAway(id string) bool {
	return slices.Contains([]string{ServerNoSocket, ServerDiskFull, PairNotServing, SubnetGone, PoolExhausted, PoolFull}, id)
}

// stepFailedByServer returns a failed step if a DHCP server of the relay turns its clients away, and the finding about that is not silenced.
func stepFailedByServer(r *adminv1.Relay, findings []*Finding) (Step, bool) {
	for _, f := range findings {
		if !turnsClientsAway(f.GetId()) || f.GetSilenced() != "" {
			continue
		}
		if link, err := netip.ParsePrefix(f.GetSubject()); err == nil && f.GetAbout() == Link && isOnLink(r, link) {
			return stepOfFinding(f), true
		}
		if step, ok := stepFailedByFinding(r, []*Finding{f}, f.GetId()); ok {
			return step, true
		}
	}
	return Step{}, false
}

// isOnLink reports whether a relay has leases on a link. When a subnet is deleted, the cluster makes up a link of another length for its leases.
func isOnLink(r *adminv1.Relay, link netip.Prefix) bool {
	return slices.ContainsFunc(r.GetLinks(), func(l *adminv1.LinkCount) bool {
		own, err := netip.ParsePrefix(l.GetPrefix())
		return err == nil && own.Overlaps(link)
	})
}
