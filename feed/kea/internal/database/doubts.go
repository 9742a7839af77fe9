package database

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
)

// The problems of a database whose log is read.
var (
	wrongTimes  = problem.Problem{About: "the times in Kea's database", Code: problem.Fault, MissesLeases: true}
	wrongServer = problem.Problem{About: "the server of Kea's database", Code: problem.Fault, MissesLeases: true}
	brokenLog   = problem.Problem{About: "the log of Kea's database", Code: problem.Fault}
	keaMoved    = problem.Problem{About: "the address of Kea's database", Code: problem.Notice}
	lateTimes   = problem.Problem{About: "late times in Kea's database", Code: problem.Notice}
	failedOver  = problem.Problem{About: "the last failover of Kea's database", Code: problem.Notice}
)

// The texts of wrongServer.
const (
	keaWritesElsewhere = "Kea has given leases that are not in this database, so nothing is proven: let Kea and the URL name the same server"
	serverIsReplica    = "the database server is or was a replica, or was replaced in a failover, so nothing is proven until Kea writes its next lease there: " +
		"if Keas write to another server, let the URL name the one that all of them write to"
)

// How long an event is shown.
const (
	brokenLogFor  = time.Minute
	failedOverFor = time.Hour
)

// lastingFor is how long a doubt lasts that one of several Keas has caused. The leases of the others do not end it sooner.
const lastingFor = 10 * time.Minute

// written describes a transaction that has written leases.
type written struct {
	rows    int     // how many rows it has changed
	lease   witness // the last of its leases
	byHand  bool    // that lease is no new transaction of Kea
	foreign bool    // see sqllog.Change
}

// doubts has the reasons why a log that is read to its end may still prove nothing, and the events that the operator should know. It is safe for
// concurrent use.
type doubts struct {
	mu      sync.Mutex
	zone    zone
	address keaAddress

	elsewhere string    // the text of wrongServer
	foreign   time.Time // when the log last had a lease of another server
	pauseFrom time.Time // Kea is asked only some time after the newest lease, and after the last question
	asking    bool      // no lease was committed since Kea was asked
	granted   int64     // how many leases Kea had given when it was last asked
	counted   bool      // whether granted is known, and no lease was committed since

	broken, failover event
}

// keaAddress is where Kea's configuration has the database. Another address than the agent's may be a proxy, or another server.
type keaAddress struct {
	first      string // at the agent's start
	moved      bool   // it is another now
	onlyFile   bool   // the agent cannot ask Kea, so it does not know when Kea loads a changed file
	difference string // names both addresses; empty if they are the same
	unproven   bool   // they differ, and the log has had no lease since
}

// needsRestart reports whether a lease in the log shows nothing about the new address. Kea goes on writing to the old one until it loads its file.
func (a keaAddress) needsRestart() bool { return a.moved && a.onlyFile }

func (a keaAddress) explain() (p problem.Problem) {
	const cure = "if Kea has moved, let the URL name its new server"
	switch {
	case a.unproven && a.needsRestart():
		return wrongServer.With(a.difference + ", so nothing is proven: " + cure + ". If both lead to the same server, restart Kea, and then the agent")
	case a.unproven:
		return wrongServer.With(a.difference + ", so nothing is proven until Kea's next lease arrives there: " + cure)
	case a.moved && a.difference != "": // the lease may be of another Kea, or from before Kea has loaded its new file
		return keaMoved.With(a.difference + ": " + cure + ", or leases in use may count as free. If both lead to the same server, restart the agent")
	}
	return p
}

// event is a problem that is shown for some time.
type event struct {
	text  string
	until time.Time
}

func (e event) textAt(now time.Time) string {
	if now.After(e.until) {
		return ""
	}
	return e.text
}

// any reports whether a look proves nothing.
func (d *doubts) any(now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.elsewhere != "" || d.address.unproven || d.zone.explain(now, 0) != ""
}

// aboutServer reports whether Kea may write to another server.
func (d *doubts) aboutServer() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.elsewhere != "" || d.address.unproven
}

// aboutTimes reports whether leases may only seem to have expired.
func (d *doubts) aboutTimes(now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.zone.explain(now, 0) != ""
}

func (d *doubts) listProblems(now time.Time) (l problem.List) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return l.Add(wrongTimes.With(d.zone.explain(now, keastate.IdlePoll)), wrongServer.With(d.elsewhere), d.address.explain(),
		brokenLog.With(d.broken.textAt(now)), lateTimes.With(d.zone.late.textAt(now)), failedOver.With(d.failover.textAt(now)))
}

// noteServer takes the server of a new session. isNew means that the last session had another one. mayBeBehind means that Kea may write to
// another server, until a lease shows the opposite.
func (d *doubts) noteServer(isNew, mayBeBehind bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.asking, d.counted = false, false // the snapshot may have leases that the log did not show
	if isNew {
		d.elsewhere, d.foreign = "", time.Time{}
	}
	if mayBeBehind {
		d.elsewhere = serverIsReplica
	}
}

// noteAddress takes the address in Kea's configuration, and the fields difference and onlyFile of keaAddress.
func (d *doubts) noteAddress(address, difference string, onlyFile bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	a := &d.address
	a.first, a.onlyFile = cmp.Or(a.first, address), onlyFile
	if a.moved = address != a.first; difference != a.difference {
		a.difference, a.unproven = difference, difference != ""
	}
}

func (d *doubts) noteList(t listedTimes, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.zone.noteList(t, now)
}

// noteWritten takes a transaction that has written a lease. If that came from another server, a Kea writes there, and this server is behind it.
func (d *doubts) noteWritten(w written, committed time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.address.unproven = d.address.unproven && (w.byHand || w.foreign || d.address.needsRestart())
	if d.zone.noteWritten(w, committed); w.foreign {
		d.elsewhere, d.foreign = serverIsReplica, time.Now()
	} else if time.Since(d.foreign) > lastingFor {
		d.elsewhere, d.asking, d.counted, d.pauseFrom = "", false, false, time.Now()
	}
}

// noteReclaimed takes the expiry of a lease that Kea has just reclaimed, in seconds since 1970.
func (d *doubts) noteReclaimed(expiry int64, committed time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.zone.confirmed = d.zone.confirmed || abs(expiry-committed.Unix()) < zoneStep/2
}

// wantsActivity reports whether a look should ask Kea for its activity. Kea logs each command, so that is seldom unless a query waits.
func (d *doubts) wantsActivity(now time.Time, queried bool) bool {
	const soon = 500 * time.Millisecond // Kea counts a lease just after its commit
	d.mu.Lock()
	defer d.mu.Unlock()
	pause := keastate.IdlePoll
	if queried || !d.asking {
		pause = soon
	}
	if now.Sub(d.pauseFrom) < pause {
		return false
	}
	d.pauseFrom, d.asking = now, true
	return true
}

// noteActivity takes what Kea had done before the look that has just succeeded.
func (d *doubts) noteActivity(a activity) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.asking { // a lease has come meanwhile, which Kea may not have counted yet
		return
	}
	if (a.renewed || d.counted && a.granted > d.granted) && d.elsewhere == "" {
		d.elsewhere = keaWritesElsewhere
	}
	if a.granted >= 0 {
		d.granted, d.counted = a.granted, true
	}
}

// wantsWitness returns the lease that Kea should be asked for now, because the times are in doubt.
func (d *doubts) wantsWitness(now time.Time) (w witness, due bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	z := &d.zone
	wanted := z.explain(now, 0) != "" || !z.confirmed && z.asked.IsZero()
	if !wanted || !z.newest.address.IsValid() || now.Sub(z.asked) < keastate.IdlePoll {
		return w, false
	}
	z.asked = now
	return z.newest, true
}

func (d *doubts) noteWitness(offset int64, kind string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.zone.noteWitness(offset, kind)
}

// noteRecurring shows a reason for a new snapshot also while that snapshot works.
func (d *doubts) noteRecurring(reason string, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.broken = event{"the agent had to read Kea's database anew, because " + reason, now.Add(brokenLogFor)}
}

func (d *doubts) noteFailover(what string, lost bool, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	result := "The agent has read all leases of the old server"
	if lost {
		result = "Clients may use leases of its last moments that nobody has"
	}
	d.failover = event{fmt.Sprintf("Kea's database %s at %s. %s", what, now.UTC().Format(time.RFC3339), result), now.Add(failedOverFor)}
}
