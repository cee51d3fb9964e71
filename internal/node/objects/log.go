package objects

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/node/browser"
	"github.com/tidewire/tidewire/internal/node/requests"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/object"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

const (
	// logPage is the most entries in a page of a log.
	logPage = 100
	// streamAhead is how many entries of up to aheadBytes are read from a page before the client
	// has taken those before; of larger ones fewer, one at least.
	streamAhead = 16
	aheadBytes  = 4 << 10
)

// logHead says where a log is.
type logHead struct {
	Epoch string `json:"epoch"`
	First uint64 `json:"first"` // the seq of the oldest entry that is kept; Head+1 without any
	Head  uint64 `json:"head"`  // that of the newest
}

func newLogHead(h stream.Head) logHead { return logHead{h.Epoch, h.First, h.Offset} }

// appendKey is an idempotency key in the log: it is the caller's alone, whatever keys others use.
func appendKey(c *requests.Caller, key string) (string, error) {
	if key == "" {
		return "", nil
	}
	if len(key) > stream.MaxKeyBytes {
		return "", wire.Errorf(wire.CodeQueryInvalid, "Idempotency-Key has at most %d bytes", stream.MaxKeyBytes)
	}
	if !c.WithheldUntil.IsZero() { // A withheld entry must not make a new one a duplicate.
		key += "\x00" + strconv.FormatInt(c.WithheldUntil.UnixMicro(), 10)
	}
	sum := sha256.Sum256([]byte(c.Client + "\x00" + key)) // no header has a zero byte
	return "http/" + hex.EncodeToString(sum[:]), nil
}

// serveAppend is POST …/log.
func (o *Objects) serveAppend(w http.ResponseWriter, r *http.Request, id string, c *requests.Caller) error {
	key, err := appendKey(c, r.Header.Get("Idempotency-Key"))
	if err != nil {
		return err
	}
	text, err := o.text(w, r, c)
	if err != nil {
		return err
	}
	return o.Host.Do(r.Context(), id, func(ctx context.Context, e *object.Event) error {
		a, err := e.AppendFor(ctx, shareOf(c), text, key)
		if err == nil {
			rest.Answer(w, map[string]any{"seq": a.Offset, "epoch": a.Epoch, "duplicate": a.Duplicate})
		}
		return err
	})
}

// serveLog is GET …/log: a page, or with Accept: text/event-stream all that follows.
func (o *Objects) serveLog(w http.ResponseWriter, r *http.Request, id string, c *requests.Caller) error {
	q := r.URL.Query()
	after, err := rest.Number(q, "after", 0, math.MaxInt64)
	if err != nil {
		return err
	}
	limit, err := rest.Number(q, "limit", logPage, logPage)
	if err != nil {
		return err
	}
	from := stream.Position{Offset: after, Epoch: q.Get("epoch")}
	if r.Method == http.MethodGet && strings.Contains(strings.ToLower(strings.Join(r.Header.Values("Accept"), ",")), browser.EventStream) {
		if id := r.Header.Get("Last-Event-ID"); id != "" {
			if from, err = parseEventID(id); err != nil {
				return err
			}
		}
		return o.streamLog(w, r, id, c, from)
	}
	free, err := o.Requests.TakePlace(c) // while the page is in memory
	if err != nil {
		return err
	}
	defer free()
	return o.Host.Do(r.Context(), id, func(ctx context.Context, e *object.Event) error {
		log, err := logAfter(ctx, e, c.WithheldUntil)
		if err != nil {
			return err
		}
		from = log.start(from)
		page, err := log.read(ctx, from, int(limit))
		if errors.Is(err, stream.ErrGap) {
			err = wire.Errorf(wire.CodeHistoryGap, "the log does not continue seq %d: it has %d to %d", from.Offset, page.Head.First, page.Head.Offset)
			o.Problems.WriteStatus(w, http.StatusGone, err, &rest.Position{Offset: page.Head.Offset, Epoch: page.Head.Epoch, First: page.Head.First})
			return nil
		}
		if err != nil {
			return err
		}
		if err := o.Requests.ConfirmPage(r.Context(), c); err != nil {
			return err
		}
		o.answering(w)
		_ = writePage(w, page, from) // the client has gone
		return nil
	})
}

// writePage writes the page behind a position.
func writePage(w http.ResponseWriter, page stream.Page, from stream.Position) error {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	head, err := json.Marshal(struct {
		logHead
		More bool `json:"more"` // behind the page
	}{newLogHead(page.Head), !page.Ends(from.Offset)})
	if err != nil {
		return err
	}
	a := answer{w: w}
	a.printf(`%s,"entries":[`, head[:len(head)-1])
	for i, entry := range page.Entries {
		if i > 0 {
			a.printf(",")
		}
		a.entry(entry)
	}
	a.printf("]}\n")
	return a.err
}

// serveTrim is DELETE …/log.
func (o *Objects) serveTrim(w http.ResponseWriter, r *http.Request, id string, c *requests.Caller) error {
	if !c.WithheldUntil.IsZero() {
		return errTrimsWithheld
	}
	q := r.URL.Query()
	if q.Get("keep") == "" {
		return wire.Errorf(wire.CodeQueryInvalid, "keep is missing: the number of entries to keep, or 0 to reset the log")
	}
	keep, err := rest.Number(q, "keep", 0, math.MaxInt32)
	if err != nil {
		return err
	}
	return o.Host.Do(r.Context(), id, func(ctx context.Context, e *object.Event) error {
		if keep == 0 {
			err = e.Reset(ctx)
		} else {
			err = e.Trim(ctx, stream.Retention{Count: int(keep)})
		}
		if err != nil {
			return err
		}
		page, err := e.Read(ctx, stream.Position{}, 0)
		if err != nil && !errors.Is(err, stream.ErrGap) {
			return err
		}
		rest.Answer(w, newLogHead(page.Head))
		return nil
	})
}

// The id of an event is the entry's seq and the epoch, "7-EPOCH", so that a log which was lost or
// begun anew is not taken for the one that the client knows.
func eventID(p stream.Position) string { return fmt.Sprintf("%d-%s", p.Offset, p.Epoch) }

// parseEventID reads an event's id. A seq alone is taken in any epoch.
func parseEventID(id string) (stream.Position, error) {
	seq, epoch, _ := strings.Cut(id, "-")
	offset, err := strconv.ParseUint(seq, 10, 63)
	if err != nil || len(epoch) > 64 {
		return stream.Position{}, wire.Errorf(wire.CodeQueryInvalid, "Last-Event-ID is not the id of an event of this log, such as 7-EPOCH")
	}
	return stream.Position{Offset: offset, Epoch: epoch}, nil
}

// followed is what a follower of a log has read: an entry, or, where the log did not continue, its
// head.
type followed struct {
	entry stream.Entry
	epoch string // of the entry
	gap   bool
	head  stream.Head

	tickets requests.Tickets
}

// streamLog sends the entries behind a position, and those to come, as server-sent events, until
// the client leaves, the event's time is over or the node drains. The client then comes back with
// the id of the last event.
func (o *Objects) streamLog(w http.ResponseWriter, r *http.Request, id string, c *requests.Caller, from stream.Position) error {
	free, err := o.Requests.TakePlace(c)
	if err != nil {
		return err
	}
	defer free()
	waiter := o.wait(r.Context(), c)
	defer waiter.Close()
	e, err := o.Host.Begin(waiter.Context(), id)
	if err != nil {
		return err
	}
	defer e.End()
	log, err := logAfter(e.Context(), e, c.WithheldUntil)
	if err != nil {
		return err
	}
	from = log.start(from)
	page, err := log.read(e.Context(), from, 0) // before the status: afterwards there is no other
	if err != nil && !errors.Is(err, stream.ErrGap) {
		return err
	}
	from.Epoch = page.Head.Epoch // of its ids
	ahead := newReadAhead()
	if err != nil {
		_ = ahead.put(e.Context(), followed{gap: true, head: page.Head, tickets: waiter.Tickets()})
		from.Offset = page.Head.First - 1
	}
	var following sync.WaitGroup
	defer following.Wait()
	defer e.End() // which ends the following
	following.Go(func() {
		defer close(ahead.entries)
		if err := o.follow(log, from, ahead, waiter); err != nil && e.Context().Err() == nil {
			o.Logger.Error("tailing an object log failed", "object", id, "error", err)
		}
	})
	o.sendStream(waiter, w, e, ahead)
	return nil
}

// readAhead is what was read and not yet written. One goroutine puts, and another takes.
type readAhead struct {
	entries chan followed // closed by who puts
	room    chan struct{} // holds one for each aheadBytes that is taken
}

func newReadAhead() readAhead {
	return readAhead{make(chan followed, streamAhead), make(chan struct{}, streamAhead)}
}

// size is how much room an entry takes.
func (f followed) size() int { return min(streamAhead, 1+len(f.entry.Data)/aheadBytes) }

func (a readAhead) put(ctx context.Context, f followed) error {
	for range f.size() {
		select {
		case a.room <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	a.entries <- f // there is room
	return nil
}

// taken gives the room of an entry back.
func (a readAhead) taken(f followed) {
	for range f.size() {
		<-a.room
	}
}

// follow puts what follows a position into ahead until the event ends or the log fails.
func (o *Objects) follow(log visibleLog, from stream.Position, ahead readAhead, waiter *requests.Waiter) error {
	e := log.event
	put := func(f followed) error {
		f.tickets = waiter.Tickets()
		return ahead.put(e.Context(), f)
	}
	for {
		var failed error
		for entry, err := range e.Follow(e.Context(), from) {
			if failed = err; err != nil {
				break
			}
			if err := put(followed{entry: entry, epoch: from.Epoch}); err != nil {
				return err
			}
			from.Offset = entry.Offset
		}
		if !errors.Is(failed, stream.ErrGap) {
			return failed
		}
		page, err := log.read(e.Context(), from, 0)
		if err != nil && !errors.Is(err, stream.ErrGap) {
			return err
		}
		if err := put(followed{gap: true, head: page.Head}); err != nil {
			return err
		}
		from = stream.Position{Offset: page.Head.First - 1, Epoch: page.Head.Epoch}
	}
}

// sendStream writes what comes, and a comment where nothing does.
func (o *Objects) sendStream(waiter *requests.Waiter, w http.ResponseWriter, e *object.Event, ahead readAhead) {
	events := browser.BeginEvents(w, "no-store", o.WriteTimeout)
	beat := time.NewTicker(o.HeartbeatInterval)
	defer beat.Stop()
	err := events.Send(browser.Event{Retry: wire.Spread(time.Second)})
	for err == nil {
		if len(ahead.entries) == 0 {
			if err = events.Flush(); err != nil {
				return
			}
		}
		select {
		case f, open := <-ahead.entries:
			if !open || e.Context().Err() != nil { // the client may not have what came
				return
			}
			if waiter.MayWait(f.tickets) {
				_ = events.Flush() // A failure shows at the next write.
			}
			if waiter.ConfirmAfter(f.tickets) != nil {
				return // The client resumes from its last event.
			}
			ahead.taken(f)
			err = f.send(events)
		case <-beat.C:
			err = events.KeepAlive()
		case <-e.Context().Done():
			return
		}
	}
}

func (f followed) send(events *browser.Events) error {
	if f.gap {
		head, err := json.Marshal(newLogHead(f.head))
		if err != nil {
			return err
		}
		return events.Send(browser.Event{ID: eventID(stream.Position{Offset: f.head.First - 1, Epoch: f.head.Epoch}), Type: "gap", Data: head})
	}
	return events.SendLine(browser.Event{ID: eventID(stream.Position{Offset: f.entry.Offset, Epoch: f.epoch})}, func(w io.Writer) error {
		a := answer{w: w}
		a.entry(f.entry) // one line: JSON has no line ends
		return a.err
	})
}
