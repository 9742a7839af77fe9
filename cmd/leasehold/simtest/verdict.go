package simtest

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// verdict is what the judges have found. world.mu guards it.
type verdict struct {
	counts map[string]int    // of answers, events, excuses and faults, by their kinds
	faults map[string]string // the first fault of each kind
}

func (w *world) count(kind string)      { w.verdict.counts[kind]++ }
func (w *world) countExcuse(e excuse)   { w.count("excused: " + string(e)) }
func (w *world) countEvent(name string) { w.count(eventMark + name) }

// convict notes a broken promise.
func (w *world) convict(kind, format string, args ...any) {
	if w.ctx.Err() != nil { // the run is being taken down
		return
	}
	if w.count("fault: " + kind); w.verdict.faults[kind] == "" {
		w.verdict.faults[kind] = fmt.Sprintf("at %v: ", ago(w.began)) + fmt.Sprintf(format, args...)
		w.log.Error("broken promise", "fault", w.verdict.faults[kind])
	}
}

// convictUnless notes a broken promise, or counts its excuse if it has one.
func (w *world) convictUnless(e excuse, kind, format string, args ...any) {
	if e == "" {
		w.convict(kind, format, args...)
	} else {
		w.countExcuse(e)
	}
}

func ago(t time.Time) time.Duration { return time.Since(t).Round(time.Second) }

const eventMark = "event: "

// Events that a script cannot order, or that may fail.
const (
	keaCleanedUp     = "Kea cleans its lease file up"
	keaTerminated    = "a Kea pair is terminated"
	dhcpdRecovers    = "dhcpd recovers"
	dhcpdClttIsLater = "dhcpd has a cltt after the start of a lease"
	rowsLost         = "a power cut loses rows"
	snapshotRead     = "a node starts from a snapshot"
	snapshotSent     = "a new node gets a snapshot"
	caughtUp         = "a relay catches up at a node that has started"
	dataMissing      = "the subscriber must read everything again"
	kernelFailed     = "the router's kernel breaks a batch of changes off"
	nodeReplaced     = "a node is emptied"
	nodeRemoved      = "a node is removed"
	clusterRecovered = "a cluster is recovered"
	policyChanged    = "the policy is changed"
	leasesForgotten  = "missing leases are forgotten"
)

// MissingEvents returns the kinds of event that have never happened in runs with these Result.Counts.
func MissingEvents(counts map[string]int) []string {
	all := append(slices.Sorted(maps.Keys(faultKinds())), keaCleanedUp, keaTerminated, dhcpdRecovers, dhcpdClttIsLater, rowsLost, snapshotRead,
		snapshotSent, caughtUp, dataMissing, kernelFailed, nodeReplaced, nodeRemoved, clusterRecovered, policyChanged, leasesForgotten)
	return slices.DeleteFunc(all, func(name string) bool { return counts[eventMark+name] > 0 })
}
