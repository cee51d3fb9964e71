package nats

import (
	"context"
	"errors"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/stream"
)

// last returns the newest record of a log. That of a log that does not exist has the sequence 0.
func (s *Store) last(ctx context.Context, name string) (*link, *record, error) {
	for {
		l, err := s.connect(ctx)
		if err != nil {
			return nil, nil, err
		}
		m, err := l.get(ctx, getRequest{LastFor: s.subject("log", name)})
		if err == nil && m != nil {
			r, err := decode(m.Seq, m.Data)
			return l, r, err
		}
		if err == nil {
			// The whole stream may have been purged, and then it has no seed either.
			err = s.sow(ctx, l, false)
		}
		if err == nil {
			now := s.now()
			return l, &record{mark: mark{number: ^uint64(0), time: now}, epoch: born(now), first: 1}, nil
		}
		if !errors.Is(err, errNoStream) || !backoff.Sleep(ctx, 10*time.Millisecond) {
			return nil, nil, err
		}
		s.changed()
	}
}

// find returns the newest record for which begun is true, which it is for all older ones as well,
// or the oldest record that there is.
func (l *link) find(ctx context.Context, subject string, r *record, begun func(mark) bool) (*record, error) {
	for !begun(r.mark) && len(r.older) > 0 {
		at := r.older[0]
		for _, m := range r.older[1:] {
			if begun(at) || begun(m) {
				break
			}
			at = m
		}
		m, err := l.get(ctx, getRequest{Seq: at.seq, NextFor: subject})
		if err != nil {
			return nil, err
		}
		if m == nil || m.Seq >= r.seq {
			return r, nil // the others are deleted
		}
		if r, err = decode(m.Seq, m.Data); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// oldest returns the offset of the oldest entry that a retention keeps now, of those that the log
// still had with the record last.
func (l *link) oldest(ctx context.Context, subject string, last *record, now int64, keep retention) (uint64, error) {
	head, total, first := last.head(), last.total(), last.first
	if keep.count > 0 && head >= keep.count {
		first = max(first, head-keep.count+1)
	}
	if keep.age == 0 && keep.bytes == 0 || first > head {
		return first, nil
	}
	old := func(at int64) bool { return keep.age > 0 && now-at > int64(keep.age) }
	if old(last.time) {
		return head + 1, nil
	}
	over := func(offset, before uint64, at int64) bool {
		return old(at) || keep.bytes > 0 && offset < head && total-before > keep.bytes
	}
	r, err := l.find(ctx, subject, last, func(m mark) bool { return m.offset < first || over(m.offset+1, m.bytes, m.time) })
	if err != nil {
		return 0, err
	}
	before := r.bytes
	for i, e := range r.entries {
		if offset := r.offset + uint64(i) + 1; offset >= first && !over(offset, before, r.time) {
			return offset, nil
		}
		before += uint64(e.size)
	}
	return max(first, r.head()+1), nil
}

// entries returns a page of the entries behind an offset. If the next one is missing, it returns
// instead where the log goes on.
func (l *link) entries(ctx context.Context, subject string, last *record, after uint64, limit int) (page []stream.Entry, missing uint64, err error) {
	r, err := l.find(ctx, subject, last, func(m mark) bool { return m.offset <= after })
	if err != nil {
		return nil, 0, err
	}
	if r.offset > after {
		return nil, r.offset + 1, nil
	}
	room := stream.MaxPageBytes
	take := func(r *record) (more bool) {
		if r.offset > after {
			missing = r.offset + 1
			return false
		}
		for i, e := range r.entries {
			if r.offset+uint64(i) < after {
				continue
			}
			if room -= len(e.data); limit == len(page) || room < 0 && len(page) > 0 {
				return false
			}
			page = append(page, r.entry(i, e))
			after++
		}
		return true
	}
	if take(r) && r.seq < last.seq {
		err = l.scan(ctx, subject, r.seq+1, last.seq, func(m message) (bool, error) {
			r, err := decode(m.Seq, m.Data)
			return err == nil && take(r), err
		})
	}
	if len(page) > 0 {
		missing = 0 // the next page tells
	}
	return page, missing, err
}
