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
	lostAtStart lost = "start-too-old"   // its start time is before the oldest change that is kept
	lostAhead   lost = "start-ahead"     // its start time is in the future
	lostMidway  lost = "pruned"          // changes that it had not received are no longer kept
	lostLinks   lost = "links-redefined" // its link-address now selects other links
	lostState   lost = "state-restored"  // the state is older than what it has received
	lostSight   lost = "rights-changed"  // its requestor may now see other leases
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

// countAnswers counts n answers to one type of query, and what they have sent together.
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

// typeLabel returns a query type as a label of the metrics of answers; all unknown types share one.
func typeLabel(q dhcpv6.QueryType) string {
	if q >= dhcpv6.QueryByAddress && q <= dhcpv6.QueryByRemoteID {
		return q.String()
	}
	return "unknown"
}
