package monitor

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func renewalDescs() [6]*prometheus.Desc {
	labels := []string{"about", "subject"}
	return [...]*prometheus.Desc{
		prometheus.NewDesc("leasehold_renewals_watched_clients", "Clients that are usual at their place, so that their loss is noticed.", nil, nil),
		prometheus.NewDesc("leasehold_renewals_seen_total", "Renewals and new leases of watched clients.", nil, nil),
		prometheus.NewDesc("leasehold_renewals_missed_total", "Renewals of watched clients that were due, and did not come in time.", nil, nil),
		prometheus.NewDesc("leasehold_renewals_late_clients", "Missing clients of a link, relay or source with the finding renewals-stopped; only the 20 with most.", labels, nil),
		prometheus.NewDesc("leasehold_renewals_first_offline_timestamp_seconds", "When the first of those clients went offline, in seconds since 1970. While fewer than a tenth are offline: when the next goes.", labels, nil),
		prometheus.NewDesc("leasehold_renewals_offline_clients", "Missing clients of that finding whose lease has ended.", labels, nil),
	}
}

func collectRenewals(out chan<- prometheus.Metric, r *adminv1.RenewalReport) {
	descs := renewalDescs()
	out <- prometheus.MustNewConstMetric(descs[0], prometheus.GaugeValue, float64(r.GetWatched()))
	if r != nil { // a counter must not fall to 0 while the node cannot count
		out <- prometheus.MustNewConstMetric(descs[1], prometheus.CounterValue, float64(r.GetCame()))
		out <- prometheus.MustNewConstMetric(descs[2], prometheus.CounterValue, float64(r.GetMissed()))
	}
	for _, s := range r.GetStalls() {
		subject := strings.ToValidUTF8(s.GetSubject(), "\ufffd")
		out <- prometheus.MustNewConstMetric(descs[3], prometheus.GaugeValue, float64(s.GetLate()), s.GetAbout(), subject)
		out <- prometheus.MustNewConstMetric(descs[4], prometheus.GaugeValue, float64(s.GetOfflineMs()/1000), s.GetAbout(), subject)
		out <- prometheus.MustNewConstMetric(descs[5], prometheus.GaugeValue, float64(s.GetOffline()), s.GetAbout(), subject)
	}
}
