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
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/querylog"
)

const (
	answeredFile = "answered.json" // in the data directory
	answeredDays = 400             // how long a requestor counts as in use: many relays ask only when they start
	saveEvery    = 5 * time.Second
)

// Answered remembers whom a node has answered, also over its restarts. Make one with NewAnswered.
type Answered struct {
	path    string
	queries *querylog.Log
	log     *slog.Logger
	earlier *adminv1.PolicyFile // what the file had at the start; it never changes
}

// NewAnswered reads what the node has saved in its data directory. Without that, its memory begins now.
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
	tick := time.NewTicker(saveEvery)
	defer tick.Stop()
	for saved := digestOf(a.earlier); ctx.Err() == nil; {
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
		if now := digestOf(a.all(true)); now != saved {
			raw, err := protojson.Marshal(a.all(false))
			if err == nil {
				err = atomicfile.Write(a.path, raw, 0o640)
			}
			if saved = now; err != nil {
				a.log.Warn("cannot save which requestors were answered", "error", err)
			}
		}
	}
}

// digestOf changes when a requestor is new, sends a new kind of query, or asks on a new day. The order does not count.
func digestOf(f *adminv1.PolicyFile) (sum uint64) {
	for _, r := range f.GetAnswered() {
		sum += xxhash.Sum64String(fmt.Sprint(r.GetAddress(), r.GetNames(), len(r.GetQueryTypes()), r.GetSubscribed(), r.GetLastDay()))
	}
	return sum
}

func dayOf(t time.Time) uint32 { return uint32(t.Unix() / 86400) }

// all returns the requestors of this run, and as many of earlier runs as the query log would hold. brief is as for querylog.Log.Records.
func (a *Answered) all(brief bool) *adminv1.PolicyFile {
	f := &adminv1.PolicyFile{Answered: answered(a.queries.Records(brief)), AnsweredSinceMs: a.earlier.GetAnsweredSinceMs()}
	key := func(r *adminv1.AnsweredRequestor) string { return fmt.Sprint(r.GetAddress(), r.GetNames()) }
	known := map[string]*adminv1.AnsweredRequestor{}
	for _, r := range f.GetAnswered() {
		known[key(r)] = r
	}
	for _, r := range a.earlier.GetAnswered() {
		if again := known[key(r)]; again != nil { // it may send some kinds of query only when it starts
			again.QueryTypes = append(again.QueryTypes, added(again.GetQueryTypes(), r.GetQueryTypes())...)
		} else if r.GetLastDay()+answeredDays > dayOf(time.Now()) && len(f.GetAnswered()) < querylog.MaxRequestors {
			f.Answered = append(f.Answered, r)
		}
	}
	return f
}

// answered returns the requestors that have got an answer. Queries over UDP are a requestor of their own, because they show no certificate.
func answered(records []querylog.Record) (out []*adminv1.AnsweredRequestor) {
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
