// Package growth calculates from the measured costs of a cluster how they grow, what machines a number of customers needs, and how long relays wait
// for their routes after a regional outage. It measures nothing itself.
package growth
