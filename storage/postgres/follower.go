package postgres

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	logs "github.com/tidewire/tidewire/stream"
)

// follower takes from the log what a leader has appended.
type follower struct {
	*runner
	store  logs.Store
	log    string
	joined chan struct{} // closed when the place in the log is known
}

// follow joins the log at its end, and follows it until something is missing.
func (f *follower) follow(ctx context.Context) (established bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := f.prepare(ctx); err != nil {
		return false, err
	}
	head, err := f.store.Head(ctx, f.log)
	if err != nil {
		return false, fmt.Errorf("postgres: the log of the feed: %w", err)
	}
	lock, err := leaderOf(ctx, f.store, f.log)
	if err != nil {
		return false, err
	}
	led, err := f.d.led(ctx, lock)
	if err != nil {
		return false, err
	}
	s := &stream{d: f.d, ctx: ctx, sink: f.sink, alarm: &f.alarm, relations: map[uint32]*source{}, shared: true}
	if led { // without a leader, the next one begins with a reset
		at, err := f.d.writtenLSN(ctx)
		if err != nil {
			return false, err
		}
		reason := "commits may be missing in the log of the feed"
		if !f.begun {
			reason = "start"
		}
		if err := f.reset(ctx, s, at, reason); err != nil {
			return false, err
		}
	}
	select {
	case <-f.joined:
	default:
		close(f.joined)
	}
	wake := make(chan struct{}, 1)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	tasks.Go(func() { f.d.compare(ctx, &f.alarm, wake) })
	began := time.Now()
	err = f.read(ctx, s, head.Position, wake)
	// Who cannot keep up with the log begins anew less and less often.
	return !errors.Is(err, logs.ErrGap) || time.Since(began) > time.Minute, err
}

// reset begins anew, with reads that see everything before a place.
func (f *follower) reset(ctx context.Context, s *stream, at lsn, reason string) error {
	if err := f.settle(ctx); err != nil {
		return err
	}
	s.open, s.tx = false, nil
	f.d.count(func(st *Stats) { st.Epoch, st.Connected = string(at.position()), true })
	s.reset(at, reason)
	f.begun = true
	return nil
}

// read gives the sink what follows a place in the log. wake interrupts it for an alarm.
func (f *follower) read(ctx context.Context, s *stream, after logs.Position, wake <-chan struct{}) error {
	var part []byte
	delay := backoff.Backoff{Initial: 100 * time.Millisecond, Max: 5 * time.Second, Jitter: true}
	for attempt := 1; ctx.Err() == nil; attempt++ {
		inner, stop := context.WithCancel(ctx)
		rung := make(chan struct{})
		go func() {
			defer close(rung)
			select {
			case <-wake:
				stop()
			case <-inner.Done():
			}
		}()
		var err error
		for e, missing := range logs.Follow(inner, f.store, f.log, after) {
			if err = missing; err != nil {
				break
			}
			if err = f.take(ctx, s, e.Data, &part); err != nil {
				stop()
				<-rung
				return err
			}
			after.Offset, attempt = e.Offset, 1
			f.d.pulse.note(after)
			if string(e.Data) == farewell {
				f.d.pulse.doubt()
			}
			f.sound(s)
		}
		interrupted := inner.Err() != nil
		stop()
		<-rung
		f.sound(s)
		switch {
		case errors.Is(err, logs.ErrGap):
			return err
		case interrupted:
			attempt = 0
		default:
			f.d.log.Warn("the log of the change feed cannot be read", "attempt", attempt, "error", err)
			if !backoff.Sleep(ctx, delay.Delay(attempt)) {
				return ctx.Err()
			}
		}
	}
	return ctx.Err()
}

// sound resets the sink if the catalog has raised the alarm.
func (f *follower) sound(s *stream) {
	if s.open || !f.begun {
		return
	}
	if reason := f.alarm.take(); reason != "" {
		s.reset(lsn(f.d.delivered.Load()), reason)
	}
}

// take handles an entry. part is what has come of a long message.
func (f *follower) take(ctx context.Context, s *stream, data []byte, part *[]byte) error {
	if len(data) == 0 {
		return errProtocol
	}
	kind, data := data[0], data[1:]
	switch kind {
	case entryBeat:
	case entryReset:
		if len(data) < 8 {
			return errProtocol
		}
		*part = nil
		reason := string(data[8:])
		if !f.begun {
			reason = "start"
		}
		return f.reset(ctx, s, lsn(binary.BigEndian.Uint64(data)), reason)
	case entryMessages:
		for len(data) > 0 {
			n, size := binary.Uvarint(data)
			if size <= 0 || n == 0 || n > uint64(len(data)-size) {
				return errProtocol
			}
			if err := s.follow(data[size : size+int(n)]); err != nil {
				return err
			}
			data = data[size+int(n):]
		}
	case entryPart, entryLast:
		if !s.open { // it began before this process came
			return nil
		}
		*part = append(*part, data...)
		if kind == entryLast {
			whole := *part
			*part = nil
			return s.follow(whole)
		}
	default: // of a newer version
		return fmt.Errorf("%w: entry %q", errProtocol, kind)
	}
	return nil
}

// follow handles a message of the log. What belongs to a transaction that began before this process
// came is in the reads.
func (s *stream) follow(payload []byte) error {
	switch payload[0] {
	case 'B', 'R':
	case messageKnown:
		oid, ok := oidOf(payload)
		if !ok {
			return errProtocol
		}
		if s.relations[oid] != nil {
			return nil
		}
		payload = append([]byte{'R'}, payload[1:]...)
	case messageLong:
		if s.open {
			s.lose("a transaction of more than %d bytes", s.d.opts.MaxTransaction)
		}
		return nil
	default:
		if !s.open {
			return nil
		}
	}
	return s.take(payload)
}
