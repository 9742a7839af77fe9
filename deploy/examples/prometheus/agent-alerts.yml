# Optional alerts on agents, beside the shipped alerts.yml (docs/monitoring.md). Adapt the thresholds to your network.
groups:
  - name: leasehold-agents
    rules:
      - alert: LeaseholdFeedNotReady
        expr: leasehold_feed_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The agent has no session with the cluster, or no resync was acknowledged yet."}
      - alert: LeaseholdFeedResyncOld
        expr: time() - leasehold_feed_last_resync_timestamp_seconds > 3 * 3600 # Take three times the source's resync.
        labels: {severity: warning}
        annotations: {summary: "No resync was acknowledged for a long time."}
      - alert: LeaseholdFeedServerSkew
        expr: abs(leasehold_feed_server_skew_seconds) > 2
        labels: {severity: warning}
        annotations: {summary: "The clocks of DHCP server and agent differ. The agent corrects lease times by this difference."}
      - alert: LeaseholdFeedSessionsLost
        expr: increase(leasehold_feed_epochs_total[1h]) > 3
        labels: {severity: warning}
        annotations: {summary: "The cluster has lost the agent's session, as it does after a restore."}
      - alert: LeaseholdFeedLeasesSwept
        expr: increase(leasehold_feed_changes_total{outcome="swept"}[1h]) > 100
        labels: {severity: warning}
        annotations: {summary: "Leases have ended because a resync lacked them. Find out why the agent missed their ends."}
      - alert: LeaseholdKeaGaps
        expr: increase(leasehold_feed_kea_gaps_total[1h]) > 10
        labels: {severity: warning}
        annotations: {summary: "The agent may have missed changes. It does a resync after each such gap."}
      - alert: LeaseholdKeaLeasesDegraded
        expr: increase(leasehold_feed_kea_degraded_leases_total[1h]) > 0
        labels: {severity: warning}
        annotations: {summary: "Leases were sent without their unusable relay data or host name. The agent's log names each."}
      - alert: LeaseholdKeaPushLate
        expr: increase(leasehold_feed_kea_push_late_total[1h]) > 0
        labels: {severity: warning}
        annotations: {summary: "Kea got an error, because the cluster did not acknowledge in time. The cluster still gets the leases."}
      - alert: LeaseholdKeaPushFromOthers
        expr: increase(leasehold_feed_kea_push_unread_total[1h]) > 0 or increase(leasehold_feed_kea_push_connections_turned_total[1h]) > 0
        labels: {severity: warning}
        annotations: {summary: "Something other than Kea connects to push.listen."}
