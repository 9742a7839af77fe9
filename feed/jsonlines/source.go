package jsonlines

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/loglimit"
	"github.com/leasehold/leasehold/feed/internal/shared"
	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Errors of Run.
var (
	// ErrInput is wrapped when reading the input fails. The cluster has then acknowledged the lines before the failure.
	ErrInput = errors.New("read the input")
	// ErrStatementLost means that the cluster lost the session during a resync. The source has not kept the earlier lines, so the caller must
	// send the whole resync again.
	ErrStatementLost = errors.New("the cluster lost the session during a resync: send everything again")
)

// Config has the input and the options of a Source. Its callbacks are called by the goroutine of Run.
type Config struct {
	Input  io.Reader // the JSON lines
	Resync bool      // treat the whole input as one resync, which removes the source's other leases; an empty input removes nothing
	Links  bool      // with Resync: the resync also has all links of the source
	// Acknowledged is called with a line number when the cluster has acknowledged that line and all earlier ones, except refused lines. The
	// callback may be nil.
	Acknowledged func(line int)
	Report       func(*LineError) // called for each refused line, in order; may be nil
	Logger       *slog.Logger     // logs the first hundred refused lines, then one every 30 s; nil: nothing is logged
}

// Source reads JSON lines. It is a feed.Reporter.
type Source struct {
	config Config
	read   chan input
	start  sync.Once
	stop   sync.Once
	done   chan struct{}
	now    func() time.Time

	logLimit *rate.Limiter // limits the log lines about refused lines

	family ingestv1.Family // the family of the first lease or link; only the reading goroutine uses this field

	// Only the goroutine of Run uses these fields.
	pending    []item // sent and not yet acknowledged
	begun      bool   // whether a resync was begun, and not completed
	hasRefused bool   // whether a line of the current resync was refused
	resyncs    uint64 // the number of the newest resync
	abandoned  uint64 // the number of the newest resync that was abandoned
	open       bool   // whether the cluster has acknowledged the begin of a resync that is neither complete nor abandoned
	ended      bool   // the input has ended
	err        error  // the error that ended the input; nil for io.EOF
	shared     shared.Leases[item]

	lines, refused, incomplete atomic.Uint64
	cut                        atomic.Bool
}

// input is a message from the reading goroutine: a line, a refused line, or the end of the input.
type input struct {
	item
	refused *LineError
	err     error // io.EOF at the end of the input, or the error from reading it
}

// item is a line that can be used.
type item struct {
	line
	number int
	nth    uint64 // the number of the resync, if verb is begin
	unix   int64  // time of the lease's transaction or of the end, in milliseconds since 1970
}

// readAhead is how many lines are read ahead.
const readAhead = 64

// New returns a source that reads changes as JSON lines. It starts nothing.
func New(config Config) *Source {
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	s := &Source{config: config, read: make(chan input, readAhead), done: make(chan struct{}), now: time.Now, logLimit: loglimit.New()}
	return s
}

// refuse counts and reports a line that cannot be used.
func (s *Source) refuse(e *LineError) {
	if refused := s.refused.Add(1); s.logLimit.Allow() {
		s.config.Logger.Warn("cannot use a line; skipping it", "line", e.Line, "field", e.Field, "error", e.Err, "refused", refused)
	}
	if s.config.Report != nil {
		s.config.Report(e)
	}
}

// recordLease records a lease, and reports whether to send it. It returns false if another lease of the same network was renewed later.
func (s *Source) recordLease(it *item, lease *ingestv1.Lease, now int64) bool {
	until := shared.Forever
	if lease.GetValid() != binding.Infinity {
		until = it.unix/1000 + int64(lease.GetValid())
	}
	switch {
	case lease.GetKind() != ingestv1.Kind(binding.PD):
		return true
	case until <= now:
		return it.prefix == it.prefix.Masked() && !s.shared.Taken(it.prefix) // it must not end a lease in force
	}
	newest := s.shared.Meet(shared.Lease[item]{Prefix: it.prefix, Renewed: it.unix / 1000, Until: until, List: s.resyncs, Report: item{line: it.line, unix: it.unix}}, now)
	if other, first := s.shared.Other(it.prefix); first {
		s.config.Logger.Warn(shared.Warning, "line", it.number, "prefix", it.prefix, "other", other, "both", it.prefix.Masked())
	}
	return newest
}

// overdue returns the leases that must be sent because a newer lease of the same network has expired.
func (s *Source) overdue(now int64) (next []item) {
	for _, left := range s.shared.Overdue(s.resyncs, now) {
		next = append(next, *left)
	}
	return next
}

// Totals has the counters of a Source.
type Totals struct {
	Lines      uint64 // lines read, including refused ones, but not empty lines and comments
	Refused    uint64 // lines that could not be used
	Incomplete uint64 // resyncs that were not completed
	Cut        bool   // whether the input ended in the middle of the last resync
}

// Totals returns the source's counters. It is safe for concurrent use.
func (s *Source) Totals() Totals {
	return Totals{Lines: s.lines.Load(), Refused: s.refused.Load(), Incomplete: s.incomplete.Load(), Cut: s.cut.Load()}
}

// Condition returns the number of refused lines, in Refused.
func (s *Source) Condition() feed.Condition { return feed.Condition{Refused: s.refused.Load()} }

// Run sends the changes in the JSON lines, until the input ends and the cluster has acknowledged everything. It returns an error when ctx ends,
// or an error that wraps ErrInput or ErrStatementLost. Run starts a goroutine that reads the input. The goroutine exits at the end of the
// input, or after Close.
func (s *Source) Run(ctx context.Context, sink feed.Sink) error {
	s.start.Do(func() { go s.readAll() })
	if s.open {
		return ErrStatementLost
	}
	p := &sender{source: s, sink: sink}
	if err := p.resend(ctx); err != nil {
		return err
	}
	if err := p.run(ctx); err != nil {
		return err
	}
	return s.err
}

// Close stops the goroutine that reads the input, as soon as its current read returns. Call it when Run will not be called again.
func (s *Source) Close() { s.stop.Do(func() { close(s.done) }) }

// readAll reads the lines of JSON and parses them.
func (s *Source) readAll() {
	send := func(in input) bool {
		select {
		case s.read <- in:
			return true
		case <-s.done:
			return false
		}
	}
	for l := newLines(s.config.Input); ; {
		octets, long, err := l.next()
		if err == nil && !long && l.isFirst() {
			switch {
			case isDocument(octets):
				err = errDocument
			case isCompressed(octets):
				err = errCompressed
			}
		}
		if err != nil {
			send(input{err: err})
			return
		}
		if !send(s.input(octets, long, l.number)) {
			return
		}
	}
}

// input parses a JSON line with a lease or a command.
func (s *Source) input(octets []byte, long bool, number int) input {
	refuse := func(field string, err error) input {
		return input{refused: &LineError{Line: number, Field: field, Err: err}}
	}
	if long {
		return refuse("", errLong)
	}
	parsed, err := parse(octets)
	var f *fieldError
	switch {
	case errors.As(err, &f):
		return refuse(f.field, f.err)
	case err != nil:
		return refuse("", err)
	case s.config.Resync && parsed.verb != sendChange:
		return refuse("change", fmt.Errorf("%w: the whole input is one resync", ErrLine))
	}
	family := feed.FamilyOf(parsed.change)
	if s.family = cmp.Or(s.family, family); cmp.Or(family, s.family) != s.family {
		field := "address"
		if parsed.change.GetDefineLink() != nil {
			field = "prefixes"
		} else if !parsed.prefix.IsSingleIP() && parsed.prefix.IsValid() {
			field = "prefix"
		}
		return refuse(field, fmt.Errorf("%w: %w, and the lines before are of the other family: feed each under a source name of its own", ErrLine, feed.ErrOtherFamily))
	}
	return input{line: parsed, number: number, unix: parsed.at.unix(s.now().UnixMilli())}
}
