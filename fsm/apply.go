package fsm

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// Result is the outcome of applying one log entry. Every node computes the same Result.
type Result struct {
	Index        uint64
	Clock        binding.Time // cluster time after the entry
	Counts       store.Counts
	Duplicate    bool   // the batch had been applied before, and was skipped
	Expected     uint64 // if not 0, the batch came out of order, and Expected is the sequence number that the feeder must send next
	UnknownEpoch bool   // the batch continues an epoch that the cluster does not know; the feeder must begin a new epoch with a resync
	Superseded   bool   // the entry is the end of a resync, but that resync never began or a newer one replaced it; nothing is swept
	More         bool   // the entry is a tick that reached its work limit, so another tick is needed
	Err          error  // why the entry was refused; wraps ErrTooManySources, ErrTooManyAgents, ErrSettled or ErrOutdated
}

// Apply applies one entry of the log. It returns a Result.
func (f *FSM) Apply(log *raft.Log) any { return f.ApplyBatch([]*raft.Log{log})[0] }

// ApplyBatch applies log entries in order, and returns one Result for each. Entries that are not commands, such as membership changes, only
// advance the applied index.
func (f *FSM) ApplyBatch(logs []*raft.Log) []any {
	out := make([]any, len(logs))
	for i, l := range logs {
		out[i] = f.applyLog(l)
	}
	if len(logs) > 0 {
		f.feed.Publish(f.store.Load().TakeMarks())
		f.publish(logs[len(logs)-1].Index)
	}
	return out
}

// publish wakes the callers that wait for a log entry up to index, and calls Config.Applied.
func (f *FSM) publish(index uint64) {
	f.waiters.advance(index)
	if f.config.Applied != nil {
		f.config.Applied(index, f.Clock())
	}
}

func (f *FSM) applyLog(l *raft.Log) Result {
	if l.Index <= f.applied { // the restored snapshot already contains this entry: see Restore
		return Result{Index: l.Index, Clock: f.Clock()}
	}
	// A new term means that the cluster was without a leader for some time, and agents may still have unsent leases from that time. So record that no IPv4
	// source is known to be up to date.
	if l.Term != f.term {
		f.store.Load().Vouch(l.Index, f.Clock(), nil)
	}
	f.term, f.applied = l.Term, l.Index
	if l.Type != raft.LogCommand {
		f.store.Load().Advance(l.Index, f.Clock())
		return Result{Index: l.Index, Clock: f.Clock()}
	}
	e, err := f.unpacker.open(l.Data)
	if err == nil && f.isInPrologue() {
		_, err = ReadPrologue(l.Data)
	}
	if err != nil {
		f.halt(l, e.kind, err)
	}
	r := Result{Index: l.Index, Clock: max(f.Clock(), e.clock)}
	if err := f.applyEntry(e, &r); err != nil {
		f.halt(l, e.kind, err)
	}
	f.clock.Store(int64(r.Clock))
	f.changed.Add(r.Counts.Changed + r.Counts.Swept + r.Counts.Expired)
	f.converted = f.converted || (f.Level() < FloorLevel && r.Counts != store.Counts{})
	f.follow(l, e.kind)
	return r
}

// halt stops the node at a log entry that it cannot apply.
func (f *FSM) halt(l *raft.Log, t Type, err error) {
	err = &EntryError{Index: l.Index, Type: t, Err: err}
	if f.config.Halt != nil {
		f.config.Halt(err)
	}
	panic(err)
}

// applyEntry applies one log entry whose header was read. After an error, which says why the entry cannot be read, the state is
// unchanged.
func (f *FSM) applyEntry(e opened, r *Result) error {
	switch e.kind {
	case TypeChanges:
		return f.applyChanges(e, r)
	case TypeResyncBegin:
		return f.applyResyncBegin(e, r)
	case TypeResyncEnd:
		return f.applyResyncEnd(e, r)
	case TypeTick:
		return f.applyTick(e, r)
	case TypeSettings:
		return f.applySettings(e, r)
	case TypeLevel:
		return f.applyLevel(e, r)
	case TypeCheckpoint:
		return f.applyCheckpoint(e, r)
	case TypeForget:
		return f.applyForget(e, r)
	case TypeDocument:
		return f.applyDocument(e, r)
	case TypeVouch:
		return f.applyVouch(e, r)
	case TypeComplete:
		return f.applyComplete(e, r)
	case TypeGrace:
		return f.applyGrace(e, r)
	case TypeEvents:
		return f.applyEvents(e, r)
	case TypeAwait:
		return f.applyAwait(e, r)
	}
	if !e.ignorable {
		return fmt.Errorf("%w: unknown type of entry: %s", ErrVersion, runNewer)
	}
	f.store.Load().Advance(r.Index, r.Clock)
	return nil
}

func (f *FSM) applyChanges(e opened, r *Result) error {
	c := newCursor(e.payload)
	session := c.session()
	changes, err := c.changes(f.changes, r.Clock)
	f.changes = changes
	if err != nil {
		return err
	}
	s := f.store.Load()
	if src := f.admit(session, r); src != nil {
		r.Counts = s.Apply(store.Batch{Index: r.Index, Clock: r.Clock, Source: src.name, Epoch: session.epoch, Changes: changes})
	} else {
		s.Advance(r.Index, r.Clock)
	}
	return nil
}

// admit checks the sequence number of a feeder's batch. It returns the source if the batch must be applied. Otherwise it returns nil, and
// sets the reason in r.
func (f *FSM) admit(session wireSession, r *Result) *source {
	f.mu.Lock()
	defer f.mu.Unlock()
	v := f.sources.admit(session, f.makeRoomForEpoch)
	r.Duplicate, r.Expected, r.UnknownEpoch, r.Err = v.duplicate, v.expected, v.unknown, v.err
	if v.source != nil {
		v.source.last = r.Clock
	}
	return v.source
}

func (f *FSM) applyResyncBegin(e opened, r *Result) error {
	c := newCursor(e.payload)
	session := c.session()
	st := c.statement(session.epoch)
	if err := c.err(); err != nil {
		return err
	}
	st.All = st.All || f.Level() < sessionLevel
	s := f.store.Load()
	if r.Err = f.CheckRoom(string(session.source), st); r.Err != nil {
		s.Advance(r.Index, r.Clock)
	} else if src := f.admit(session, r); src == nil {
		s.Advance(r.Index, r.Clock)
	} else {
		s.BeginStatement(r.Index, r.Clock, src.name, st)
	}
	return nil
}

func (f *FSM) applyResyncEnd(e opened, r *Result) error {
	c := newCursor(e.payload)
	session, end := c.session(), c.statementEnd()
	if err := c.err(); err != nil {
		return err
	}
	s := f.store.Load()
	if src := f.admit(session, r); src == nil {
		s.Advance(r.Index, r.Clock)
	} else {
		r.Superseded = !s.EndStatement(r.Index, r.Clock, src.name, session.epoch, end)
		f.maintained.Store(0)
	}
	return nil
}

func (f *FSM) applyTick(e opened, r *Result) error {
	c := newCursor(e.payload)
	limit := c.uvarint("limit")
	if limit > maxTick {
		c.fail("limit")
	}
	if err := c.err(); err != nil {
		return err
	}
	f.tick(int(limit), r)
	return nil
}

// tick ends, sweeps and prunes at most limit entries of the store.
func (f *FSM) tick(limit int, r *Result) {
	s := f.store.Load()
	if limit == 0 || f.isInPrologue() {
		s.Advance(r.Index, r.Clock)
		return
	}
	f.ended.Store(int64(r.Clock))
	r.Counts, r.More = s.Maintain(r.Index, r.Clock, limit)
	if r.More {
		f.maintained.Store(0)
	} else {
		f.maintained.Store(int64(r.Clock))
	}
}

func (f *FSM) applySettings(e opened, r *Result) error {
	next, err := parseSettings(e.payload)
	if err != nil {
		return err
	}
	f.mu.Lock()
	settings, err := f.settings.change(next)
	f.settings = settings
	f.mu.Unlock()
	s := f.store.Load()
	if err != nil {
		r.Err = fmt.Errorf("change settings: %w", err)
	} else {
		s.SetHistory(settings.CatchUp)
	}
	s.Advance(r.Index, r.Clock)
	return nil
}
