package policy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/leasehold/leasehold/internal/atomicfile"
	"github.com/leasehold/leasehold/internal/chore"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/querylog"
)

const (
	answeredFile = "answered.json" // in the data directory
	answeredDays = 400             // for how many days after its last query a requestor counts as in use; many relays ask only when they start
	saveInterval = 5 * time.Second
)

// Answered remembers which requestors a node has answered, also across restarts. Make one with NewAnswered.
type Answered struct {
	path    string
	queries *querylog.Log
	log     *slog.Logger
	earlier *adminv1.PolicyFile // what the file contained when the node started; this value never changes
}

// NewAnswered reads the requestors that the node has saved in its data directory. If there is no such file, the record begins now.
func NewAnswered(dataDir string, queries *querylog.Log, log *slog.Logger) *Answered {
	a := &Answered{path: filepath.Join(dataDir, answeredFile), queries: queries, log: log, earlier: &adminv1.PolicyFile{}}
	raw, err := os.ReadFile(a.path)
	if err == nil {
		err = protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(raw, a.earlier)
	}
	if err != nil {
		if a.earlier = (&adminv1.PolicyFile{AnsweredSinceMs: queries.Since().UnixMilli()}); !errors.Is(err, fs.ErrNotExist) {
			log.Warn("cannot read which requestors were answered before this start", "file", a.path, "error", err)
		}
	}
	return a
}

// Run saves the requestors when they change, until ctx ends, and then once more.
func (a *Answered) Run(ctx context.Context) {
	tick := time.NewTicker(saveInterval)
	defer tick.Stop()
	for saved, failed := digestOf(a.earlier), false; ctx.Err() == nil; {
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
		if now := digestOf(a.listRequestors(true)); now != saved || failed {
			raw, err := protojson.Marshal(a.listRequestors(false))
			if err == nil {
				err = atomicfile.Write(a.path, raw, 0o640)
			}
			if saved, failed = now, err != nil; chore.Note(a.log, "save which requestors were answered", err) {
				a.log.Warn("cannot save which requestors were answered", "error", err)
			}
		}
	}
}

// digestOf returns a hash that changes when a requestor is new, sends a new kind of query, or asks on a new day. The order of the requestors
// does not matter.
func digestOf(f *adminv1.PolicyFile) (sum uint64) {
	for _, r := range f.GetAnswered() {
		sum += xxhash.Sum64String(fmt.Sprint(r.GetAddress(), r.GetNames(), len(r.GetQueryTypes()), r.GetSubscribed(), r.GetLastDay()))
	}
	return sum
}

func dayOf(t time.Time) uint32 { return uint32(t.Unix() / 86400) }

// listRequestors returns the requestors that the node has answered since its start. It adds the saved requestors from earlier runs, until the
// list has querylog.MaxRequestors entries. brief is passed to querylog.Log.Records.
func (a *Answered) listRequestors(brief bool) *adminv1.PolicyFile {
	f := &adminv1.PolicyFile{Answered: answeredRequestors(a.queries.Records(brief)), AnsweredSinceMs: a.earlier.GetAnsweredSinceMs()}
	key := func(r *adminv1.AnsweredRequestor) string { return fmt.Sprint(r.GetAddress(), r.GetNames()) }
	known := map[string]*adminv1.AnsweredRequestor{}
	for _, r := range f.GetAnswered() {
		known[key(r)] = r
	}
	for _, r := range a.earlier.GetAnswered() {
		if again := known[key(r)]; again != nil { // it may send some kinds of query only when it starts
			again.QueryTypes = append(again.QueryTypes, addedElements(again.GetQueryTypes(), r.GetQueryTypes())...)
		} else if r.GetLastDay()+answeredDays > dayOf(time.Now()) && len(f.GetAnswered()) < querylog.MaxRequestors {
			f.Answered = append(f.Answered, r)
		}
	}
	return f
}

// answeredRequestors returns the requestors that got an answer. If a requestor with a certificate also asked over UDP, it gets a second entry
// for those queries, because UDP has no certificates.
func answeredRequestors(records []querylog.Record) (out []*adminv1.AnsweredRequestor) {
	type key struct {
		address netip.Addr
		named   bool
	}
	known := map[key]*adminv1.AnsweredRequestor{}
	for _, r := range records {
		for _, o := range r.Outcomes {
			if o.End != querylog.Complete && o.End != querylog.Running && o.End != querylog.CutOff && o.End != querylog.Unanswered {
				continue
			}
			named := o.Kind != querylog.UDP && len(r.Names) > 0
			a := known[key{r.Address, named}]
			if a == nil {
				a = &adminv1.AnsweredRequestor{Address: r.Address.String()}
				if named {
					a.Names = r.Names
				}
				known[key{r.Address, named}], out = a, append(out, a)
			}
			a.Subscribed, a.Ipv4 = a.GetSubscribed() || o.Kind == querylog.Subscription, a.GetIpv4() || o.IPv4
			if !o.Trial && (o.Type != 0 || o.Kind == querylog.Subscription) && !slices.Contains(a.GetQueryTypes(), uint32(o.Type)) {
				a.QueryTypes = append(a.QueryTypes, uint32(o.Type))
			}
			last := o.Last
			if o.End == querylog.Running {
				last = time.Now()
			}
			a.LastDay = max(a.GetLastDay(), dayOf(last))
			if o.Link.IsValid() {
				a.Links = append(a.Links, o.Link.AsSlice())
			} else if o.Type == dhcpv6.QueryByRelayID && a.RelayId == nil {
				a.RelayId = o.Value
			}
		}
	}
	return out
}
