package leasequery

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// Metrics holds the Prometheus counters for queries, subscriptions, statuses, and the clients and bindings sent.
type Metrics struct {
	statuses *prometheus.CounterVec
	queries  *prometheus.CounterVec
	clients  prometheus.Counter
	bindings prometheus.Counter
	catchUps prometheus.Counter
	missing  *prometheus.CounterVec

	subscriptions *prometheus.CounterVec
}

// lost is the reason why a subscription got DataMissing (RFC 7653 8.4.1).
type lost string

const (
	lostAtStart lost = "start-too-old"   // the start time is before the oldest change that is kept
	lostAhead   lost = "start-ahead"     // the start time is in the future
	lostMidway  lost = "pruned"          // changes were deleted before the subscription had sent them
	lostLinks   lost = "links-redefined" // the query's link-address now selects different links
	lostState   lost = "state-restored"  // the node has gone back to an older state than the subscription has seen
	lostSight   lost = "rights-changed"  // the requestor's rights have changed, so it may see different leases
)

// Names of the Prometheus metrics of answers and subscriptions.
const (
	MetricStatuses = "leasehold_leasequery_statuses_total"
	MetricQueries  = "leasehold_leasequery_queries_total"
	MetricClients  = "leasehold_leasequery_clients_total"
	MetricBindings = "leasehold_leasequery_bindings_total"
	MetricCatchUps = "leasehold_leasequery_catch_ups_total"
	MetricMissing  = "leasehold_leasequery_data_missing_total"
	MetricAccepted = "leasehold_leasequery_subscriptions_total"
)

// NewMetrics creates the metrics and registers them with r. If r is nil, the metrics are counted but not published.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{
		statuses: prometheus.NewCounterVec(prometheus.CounterOpts{Name: MetricStatuses,
			Help: "Answers that ended with OPTION_STATUS_CODE, by status."}, []string{"status"}),
		queries: prometheus.NewCounterVec(prometheus.CounterOpts{Name: MetricQueries,
			Help: "Queries answered, by query-type of OPTION_LQ_QUERY (RFC 5007 4.1.2.1)."}, []string{"type"}),
		clients: prometheus.NewCounter(prometheus.CounterOpts{Name: MetricClients,
			Help: "Clients sent in OPTION_CLIENT_DATA."}),
		bindings: prometheus.NewCounter(prometheus.CounterOpts{Name: MetricBindings,
			Help: "Bindings sent in OPTION_IAADDR and OPTION_IAPREFIX."}),
		catchUps: prometheus.NewCounter(prometheus.CounterOpts{Name: MetricCatchUps,
			Help: "Subscriptions that have received all changes since their start time (CatchUpComplete)."}),
		missing: prometheus.NewCounterVec(prometheus.CounterOpts{Name: MetricMissing,
			Help: "DataMissing statuses sent to subscriptions, by reason."}, []string{"reason"}),
		subscriptions: prometheus.NewCounterVec(prometheus.CounterOpts{Name: MetricAccepted,
			Help: "Subscriptions accepted (RFC 7653), by query-type, or everything for those without one."}, []string{"type"}),
	}
	if r != nil {
		r.MustRegister(m.statuses, m.queries, m.clients, m.bindings, m.catchUps, m.missing, m.subscriptions)
	}
	return m
}

func (m *Metrics) countDataMissing(why lost)   { m.missing.WithLabelValues(string(why)).Inc() }
func (m *Metrics) countCatchUp()               { m.catchUps.Inc() }
func (m *Metrics) countStatus(s dhcpv6.Status) { m.statuses.WithLabelValues(s.String()).Inc() }

// countAnswers adds n answers of one query type to the metrics. sent is the total of the clients and bindings in these answers.
func (m *Metrics) countAnswers(q dhcpv6.QueryType, n int, sent counts) {
	m.queries.WithLabelValues(typeLabel(q)).Add(float64(n))
	m.countSent(sent)
}

// countSubscription counts a subscription that was accepted, by its type of query.
func (m *Metrics) countSubscription(q dhcpv6.QueryType) {
	label := "everything"
	if q != 0 {
		label = typeLabel(q)
	}
	m.subscriptions.WithLabelValues(label).Inc()
}

func (m *Metrics) countSent(sent counts) {
	m.clients.Add(float64(sent.clients))
	m.bindings.Add(float64(sent.bindings))
}

// typeLabel returns the metric label for a query type. All unknown types get the label "unknown".
func typeLabel(q dhcpv6.QueryType) string {
	if q >= dhcpv6.QueryByAddress && q <= dhcpv6.QueryByRemoteID {
		return q.String()
	}
	return "unknown"
}
