// Package active holds the parts that all subscriptions (active leasequery, RFC 7653) of one node share: the Config with their limits,
// their Metrics, and the Hub, which counts subscriptions and wakes them after a change. Package leasequery builds the messages of a
// subscription, and package bulk serves its TCP connection.
//
// Changes are not queued for a subscription. The Hub only wakes the subscription, which then reads the newest state. So a thousand changes
// that happen while a subscription is busy cost one wake-up, one read and one write.
package active
