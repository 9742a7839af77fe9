package udp

import (
	"maps"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/internal/leasequery4"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// Names of the metrics, shared with tests and dashboards.
const (
	MetricReceived    = "leasehold_udp_datagrams_received_total"
	MetricDropped     = "leasehold_udp_datagrams_dropped_total"
	MetricDiscarded   = "leasehold_udp_messages_discarded_total"
	MetricAnswers     = "leasehold_udp_answers_total"
	MetricFragmented  = "leasehold_udp_answers_fragmented_total"
	MetricOctets      = "leasehold_udp_octets_sent_total"
	MetricSendErrors  = "leasehold_udp_send_errors_total"
	MetricReadErrors  = "leasehold_udp_read_errors_total"
	MetricHeld        = "leasehold_udp_queries_held_total"
	MetricViews       = "leasehold_udp_views_total"
	MetricSeconds     = "leasehold_udp_answer_seconds"
	MetricAnswersIPv4 = "leasehold_udp_ipv4_answers_total"
)

// Reasons for discarding a datagram, in addition to the Discard constants of package leasequery.
const (
	discardStranger  = "stranger"             // the source address is not in the policy
	discardStarting  = "starting"             // this node cannot answer yet
	discardMulticast = "multicast"            // sent to a multicast address, which is not answered here
	discardNotLeader = "not-leader"           // sent to a multicast address: the leader answers
	discardRate      = "rate"                 // the source exceeds its rate limit
	discardTruncated = "cut-short"            // longer than any message
	discardType      = leasequery.DiscardType // neither LEASEQUERY nor Relay-forward
	discardFraming   = "option-framing"       // an option is truncated
	discardRelayed   = "relayed"              // the policy does not allow relayed queries from this requestor
	discardHops      = "too-many-hops"
	discardRelay     = "relay-message"   // a relay message is malformed, or has no message inside
	discardTwice     = "held-already"    // the same query is already waiting
	discardOverload  = "overload"        // more than can be answered or held
	discardLate      = "waited-too-long" // other queries took the time until Config.Hold was over
	discardTooLarge  = "too-large"       // the answer with the relays' messages around it is longer than a datagram

	discardDraft    = "draft-version"  // DHCPv4: the query has the format of the drafts before RFC 4388
	discardNoGiaddr = "no-giaddr"      // DHCPv4: the query has no giaddr
	discardGiaddr   = "foreign-giaddr" // DHCPv4: the giaddr is this machine's, or not in the sender's relay or stanza
)

// reasons is every reason that the UDP server itself has to discard a datagram, so that each has its series from the start.
func reasons() []string {
	return []string{discardStranger, discardStarting, discardMulticast, discardNotLeader, discardRate, discardTruncated, discardType,
		discardFraming, discardRelayed, discardHops, discardRelay, discardTwice, discardOverload, discardLate, discardTooLarge,
		leasequery.DiscardNoClientID, leasequery.DiscardLongClientID, leasequery.DiscardForeignServerID, leasequery.DiscardNoQuery,
		leasequery.DiscardNotFresh}
}

// Metrics holds the Prometheus metrics of the UDP server. Read the values through the registry that was passed to NewMetrics.
type Metrics struct {
	received   prometheus.Counter
	dropped    prometheus.Counter
	discarded  *prometheus.CounterVec
	byReason   map[string]prometheus.Counter
	direct     prometheus.Counter
	relayed    prometheus.Counter
	fragmented prometheus.Counter
	octets     prometheus.Counter
	sendErrors prometheus.Counter
	readErrors prometheus.Counter
	held       prometheus.Counter
	views      prometheus.Counter
	seconds    prometheus.Histogram

	ipv4        *prometheus.CounterVec
	answersIPv4 [leasequery.QueryByMAC + 1][3]prometheus.Counter // by the types of query and answer
}

// NewMetrics creates the metrics of the UDP server and registers them. If registry is nil, the metrics are counted but not published.
func NewMetrics(registry prometheus.Registerer) *Metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	answers := prometheus.NewCounterVec(prometheus.CounterOpts{Name: MetricAnswers,
		Help: "Answers sent, directly (RFC 5007, RFC 4388) or relayed in Relay-reply (RFC 8415 19.3)."}, []string{"way"})
	m := &Metrics{
		received: counter(MetricReceived, "Datagrams received."),
		dropped:  counter(MetricDropped, "Datagrams that the kernel dropped because the socket's buffer was full."),
		discarded: prometheus.NewCounterVec(prometheus.CounterOpts{Name: MetricDiscarded,
			Help: "Datagrams that got no answer, by reason (RFC 8415 16, RFC 5007 4.4.1, 5)."}, []string{"reason"}),
		byReason:   map[string]prometheus.Counter{},
		direct:     answers.WithLabelValues("direct"),
		relayed:    answers.WithLabelValues("relayed"),
		fragmented: counter(MetricFragmented, "Answers that were sent in fragments of 1,280 octets (RFC 8200 5) by a raw socket."),
		octets:     counter(MetricOctets, "Octets sent: of messages, or of whole packets if this node fragmented the message."),
		sendErrors: counter(MetricSendErrors, "Answers that could not be sent."),
		readErrors: counter(MetricReadErrors, "Errors while reading from the sockets."),
		held:       counter(MetricHeld, "Queries that had to wait because this node could not prove at once that it is up to date."),
		views:      counter(MetricViews, "Views of the state taken for answers: queries that arrive together share one."),
		seconds: prometheus.NewHistogram(prometheus.HistogramOpts{Name: MetricSeconds,
			Help:    "Time from the arrival of the first of the queries that were answered together until all answers were sent.",
			Buckets: prometheus.ExponentialBuckets(0.00005, 4, 9)}),
		ipv4: prometheus.NewCounterVec(prometheus.CounterOpts{Name: MetricAnswersIPv4,
			Help: "Answers to DHCPv4 queries (RFC 4388 6.4), by the type of the query and by answer: active, unassigned or unknown."}, []string{"type", "answer"}),
	}
	for _, r := range reasons() {
		m.byReason[r] = m.discarded.WithLabelValues(r)
	}
	if registry != nil {
		registry.MustRegister(m.received, m.dropped, m.discarded, answers, m.fragmented, m.octets, m.sendErrors, m.readErrors, m.held, m.views, m.seconds, m.ipv4)
	}
	return m
}

// withIPv4 returns a copy of m that shares its counters, and adds the series that only a DHCPv4 server needs.
func (m *Metrics) withIPv4() *Metrics {
	with := *m
	with.byReason = maps.Clone(m.byReason)
	for _, r := range []string{discardDraft, discardNoGiaddr, discardGiaddr, leasequery4.ReasonMalformed, leasequery4.ReasonNotAllowed, leasequery4.ReasonInDoubt} {
		with.byReason[r] = m.discarded.WithLabelValues(r)
	}
	for _, t := range []dhcpv6.QueryType{dhcpv6.QueryByAddress, dhcpv6.QueryByClientID, dhcpv6.QueryByRemoteID, leasequery.QueryByMAC} {
		for i, answer := range []string{"unassigned", "unknown", "active"} {
			with.answersIPv4[t][i] = m.ipv4.WithLabelValues(leasequery4.TypeName(t), answer)
		}
	}
	return &with
}

// discard counts datagrams that get no answer.
func (m *Metrics) discard(reason string, n int) {
	if c, ok := m.byReason[reason]; ok {
		c.Add(float64(n))
		return
	}
	m.discarded.WithLabelValues(reason).Add(float64(n))
}
