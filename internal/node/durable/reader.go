package durable

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

const (
	// pageEntries bounds the entries of one read. The store also bounds their bytes.
	pageEntries = 1000
	// A live reader takes this many entries of up to this size from the store's notifications. It
	// reads the others.
	handedEntries = 16
	handedBytes   = 8 << 10
)

// batch is the data of some consecutive entries.
type batch struct {
	pieces [][]byte
	// end is the tail as of the last entry.
	end      tail
	upToDate bool
}

// isNews reports whether a waiting reader must be told.
func (b *batch) isNews() bool { return len(b.pieces) > 0 || b.end.state.phase != open }

// body returns the data as the protocol sends it.
func (b *batch) body() []byte {
	isJSON := mediaType(b.end.state.contentType) == jsonType
	var body []byte
	if isJSON {
		body = append(body, '[')
	}
	for i, piece := range b.pieces {
		if isJSON && i > 0 {
			body = append(body, ',')
		}
		body = append(body, piece...)
	}
	if isJSON {
		body = append(body, ']')
	}
	return body
}

// reader reads one stream in order. It is not safe for concurrent use.
type reader struct {
	target
	// end is what has been read. Before the first entry its state is that of the stream's tail,
	// but open.
	end tail
	// unfinished has the fragments so far of a large append.
	unfinished []byte

	handed chan handedEntry // closed by nobody; nil unless the reader is live
	missed atomic.Bool      // an entry was not handed over
}

type handedEntry struct {
	epoch string
	entry stream.Entry
}

func errGap() error {
	return wire.Errorf(wire.CodeHistoryGap, "a part of the stream is lost, or the offset belongs to an earlier stream of this name")
}

// seek places the reader at an offset of the protocol, given the stream's tail.
func (rd *reader) seek(end tail, offset string) error {
	rd.end = end
	rd.end.state.more = false
	switch offset {
	case "now":
		rd.end.at = end.resumeAt()
	case "-1":
		rd.end.at.Offset = end.state.start - 1
	default:
		at, err := parseOffset(offset)
		if err != nil {
			return err
		}
		if at.Epoch != end.at.Epoch || at.Offset < end.state.start || at.Offset > end.at.Offset {
			return errGap()
		}
		rd.end.at = at
	}
	if rd.end.at != end.at {
		rd.end.state.phase = open
	}
	return nil
}

// watch makes the reader live. It comes before the first read, so that no entry is missed.
func (rd *reader) watch() (stop func(), err error) {
	rd.handed = make(chan handedEntry, handedEntries)
	stop, err = rd.streams.Store.Watch(rd.logName(), func(epoch string, e stream.Entry) {
		if len(e.Data) > handedBytes {
			e = stream.Entry{} // It only wakes the reader, which then finds a gap.
		}
		select {
		case rd.handed <- handedEntry{epoch, e}:
		default:
			rd.missed.Store(true)
		}
	})
	if err != nil {
		return nil, rd.readFailed(err)
	}
	return stop, nil
}

// read returns the next page of the log, or as many as a large append takes.
func (rd *reader) read(ctx context.Context) (batch, error) {
	for {
		b, err := rd.readPage(ctx)
		if err != nil || b.upToDate || b.isNews() || !b.end.state.more {
			return b, err
		}
	}
}

func (rd *reader) readPage(ctx context.Context) (batch, error) {
	if rd.end.state.phase != open {
		return batch{end: rd.end, upToDate: true}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, rd.streams.StoreTimeout)
	defer cancel()
	after := rd.end.at
	page, err := rd.streams.Store.Read(ctx, rd.logName(), after, pageEntries)
	if errors.Is(err, stream.ErrGap) {
		return batch{}, rd.explainGap(ctx)
	}
	if err != nil {
		return batch{}, rd.readFailed(err)
	}
	b := batch{end: rd.end}
	for _, e := range page.Entries {
		if err := rd.take(&b, e); err != nil {
			return batch{}, err
		}
	}
	b.upToDate = page.Ends(after.Offset) || b.end.state.phase != open
	return b, nil
}

// explainGap tells a stream that was deleted meanwhile from one that has lost entries.
func (t target) explainGap(ctx context.Context) error {
	if _, err := t.current(ctx); err != nil {
		return err
	}
	return errGap()
}

// take adds the next entry to a batch. It ignores what follows the end of the stream.
func (rd *reader) take(b *batch, e stream.Entry) error {
	if rd.end.state.phase != open {
		return nil
	}
	s, data, err := decode(e.Data)
	if err != nil {
		return rd.readFailed(err)
	}
	if s.phase == deleted || s.start != rd.end.state.start {
		return errUnknown()
	}
	if s.fragment > 1 && len(rd.unfinished) == 0 {
		return errGap()
	}
	rd.end.at.Offset = e.Offset
	rd.end.state = s
	b.end = rd.end
	if s.fragment > 1 {
		data = append(rd.unfinished, data...)
	}
	rd.unfinished = nil
	switch {
	case s.fragment == 1: // The store's memory must not be appended to.
		rd.unfinished = slices.Clip(data)
	case s.more:
		rd.unfinished = data
	case len(data) > 0:
		b.pieces = append(b.pieces, data)
	}
	return nil
}

// await returns what follows for a live reader that is up to date. The batch is empty if nothing
// has happened by a time.
func (rd *reader) await(ctx context.Context, until time.Time) (batch, error) {
	s := &rd.end.state
	until = earlier(until, rd.dueAt(*s))
	if s.sliding > 0 { // The reader keeps the stream alive.
		until = time.Now().Add(min(time.Until(until), s.sliding/2))
	}
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()
	select {
	case first := <-rd.handed:
		return rd.takeHanded(ctx, first)
	case <-timer.C:
		return rd.look(ctx)
	case <-ctx.Done():
		return batch{}, ctx.Err()
	}
}

// takeHanded makes a batch of the entries that have been handed over, or reads if some are missing.
func (rd *reader) takeHanded(ctx context.Context, next handedEntry) (batch, error) {
	b := batch{end: rd.end, upToDate: true}
	for {
		at, offset := rd.end.at, next.entry.Offset
		switch {
		case next.epoch != at.Epoch || offset == 0 || offset > at.Offset+1:
			b.upToDate = false
		case offset == at.Offset+1:
			if err := rd.take(&b, next.entry); err != nil {
				return batch{}, err
			}
		}
		if len(rd.handed) == 0 {
			break
		}
		next = <-rd.handed
	}
	if rd.missed.Swap(false) {
		b.upToDate = false
	}
	if !b.upToDate && !b.isNews() {
		return rd.read(ctx)
	}
	b.upToDate = b.upToDate || b.end.state.phase != open
	return b, nil
}

// look asks the store after a silence. That closes an idle stream, notices an expired one, and
// finds the entries whose notifications were lost.
func (rd *reader) look(ctx context.Context) (batch, error) {
	end, err := rd.currentForReader(ctx)
	if err != nil {
		return batch{}, err
	}
	if end.at == rd.end.at {
		return batch{end: rd.end, upToDate: true}, nil
	}
	return rd.read(ctx)
}
