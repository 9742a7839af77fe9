// Package policy implements the commands `leasehold policy`, `relays add` and `relays remove`.
package policy
