package webhooks

import (
	"context"
	"errors"

	"github.com/tidewire/tidewire/stream"
)

// compactionSlack is how much a partition's logs may exceed twice the size of its state.
const compactionSlack = 64 << 10

// ledger is the state of a partition together with its two logs.
//
// Each append to the log of state expects the position of the previous one. So if two nodes both
// believe that they own the partition, the one that has fallen behind fails and loads it again, and
// an old snapshot never replaces a newer one. After any error, a ledger must be discarded.
type ledger struct {
	*Service
	*state
	partition int
	saved     stream.Position // the head of the log of state
	stored    int             // estimated bytes in both logs
}

// load reads a partition up to its end, or begins a new epoch if the store does not have it whole.
func (s *Service) load(ctx context.Context, partition int) (*ledger, error) {
	l := &ledger{Service: s, partition: partition}
	var err error
	if l.saved, err = s.start(ctx, stateLog(partition)); err != nil {
		return nil, err
	}
	var r restorer
	err = s.readAll(ctx, stateLog(partition), &l.saved, func(e stream.Entry) {
		r.read(e.Data)
		l.stored += len(e.Data)
	})
	if err != nil {
		return nil, err
	}
	highest := r.acked
	if r.complete != nil {
		l.state = r.complete
		l.retry = r.retry
		l.acknowledge(r.acked)
		err := l.catchUp(ctx)
		// If more was acknowledged than the log yields, the store has gone back in time.
		lost := errors.Is(err, stream.ErrGap) || err == nil && l.seq < l.acked
		if !lost {
			return l, err
		}
		highest = max(highest, l.seq)
	}
	at, err := s.start(ctx, changesLog(partition))
	if err != nil {
		return nil, err
	}
	l.state = newEpoch(at, highest)
	if err := l.compact(ctx); err != nil {
		return nil, err
	}
	return l, l.catchUp(ctx)
}

func (l *ledger) catchUp(ctx context.Context) error {
	at := l.at
	return l.readAll(ctx, changesLog(l.partition), &at, l.fold)
}

func (l *ledger) fold(e stream.Entry) {
	l.stored += len(e.Data) + overhead
	if err := l.apply(e); err != nil {
		l.Logger.Warn("ignoring an invalid webhook log entry", "partition", l.partition, "offset", e.Offset, "error", err)
	}
}

// verify returns [stream.ErrGap] if the store has lost the log of changes. A follower learns that
// only with the next entry, which an idle partition may never get.
func (l *ledger) verify(ctx context.Context) error {
	head, err := l.head(ctx, changesLog(l.partition))
	if err == nil && !head.Continues(l.at) {
		return stream.ErrGap
	}
	return err
}

// record appends an eviction or a reset. Like any change, it takes effect when it is folded.
func (l *ledger) record(ctx context.Context, e changeEntry) error {
	_, err := l.append(ctx, changesLog(l.partition), e, stream.AppendOptions{})
	return err
}

func (l *ledger) save(ctx context.Context, e stateEntry) error {
	appended, err := l.append(ctx, stateLog(l.partition), e, stream.AppendOptions{Expect: new(l.saved)})
	if err == nil {
		l.saved = appended.Position
	}
	return err
}

// commit records that the backend has the events up to a number.
func (l *ledger) commit(ctx context.Context, seq uint64) error {
	l.acknowledge(seq)
	l.stored += overhead
	return l.save(ctx, stateEntry{Type: typeAck, Seq: seq})
}

// retryThrough records the last event of a batch that has failed, so that another owner repeats the
// same batch too.
func (l *ledger) retryThrough(ctx context.Context, seq uint64) error {
	if seq == l.retry {
		return nil
	}
	l.retry = seq
	l.stored += overhead
	return l.save(ctx, stateEntry{Type: typeRetry, Retry: seq})
}

// compactionDue keeps the cost of snapshots proportional to that of the entries which they replace.
func (l *ledger) compactionDue() bool {
	return l.stored > 2*(l.subjectBytes+l.backlogBytes)+compactionSlack
}

// compact writes a snapshot, and trims what it replaces.
func (l *ledger) compact(ctx context.Context) error {
	before := l.saved
	for _, part := range l.snapshot() {
		if err := l.save(ctx, part); err != nil {
			return err
		}
	}
	l.stored = l.subjectBytes + l.backlogBytes
	return errors.Join(l.trim(ctx, stateLog(l.partition), before), l.trim(ctx, changesLog(l.partition), l.at))
}
