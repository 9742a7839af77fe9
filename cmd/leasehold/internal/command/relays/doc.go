// Package relays implements `leasehold relays`, which shows what each relay has asked and got.
package relays
