// Package active holds the parts that are shared by all subscriptions (active leasequery, RFC 7653) of one node. Config sets their limits,
// and Metrics holds their metrics. The Hub counts subscriptions and wakes them after a change. Package leasequery builds the messages of a
// subscription, and package bulk serves its TCP connection.
//
// Changes are not queued for a subscription. After a change, the subscriptions that it may concern are woken (see Hub.Dispatch). Each then reads the newest state. So if a thousand
// changes happen while a subscription is busy, they cost only one wake-up, one read and one write.
package active
