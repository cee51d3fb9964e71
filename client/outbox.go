package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/client/internal/journal"
	"github.com/tidewire/tidewire/wire"
)

// Bounds of an [Outbox].
const (
	MaxWaiting      = 100_000
	MaxWaitingBytes = 64 << 20
)

// Bounds of one request, as the server has them.
const (
	batchWrites = 250
	batchBytes  = 192 << 10
)

var (
	// ErrOutboxFull means that as many writes wait as may.
	ErrOutboxFull = errors.New("client: the outbox is full")
	// ErrNoOutbox means that [Options].Outbox is nil.
	ErrNoOutbox = errors.New("client: there is no outbox")
)

// Write is a write that waits in an [Outbox].
type Write struct {
	Key   string          `json:"key"`
	Name  string          `json:"name"`
	Input json.RawMessage `json:"input"`
	// At is when it was put into the outbox.
	At time.Time `json:"at"`
	// Sent is when it was sent first to a server that was there, if no answer came. Zero means that
	// it was never sent.
	Sent time.Time `json:"sent,omitzero"`
	// Before is the JSON of [EnqueueOptions].Before.
	Before json.RawMessage `json:"before,omitempty"`
	// Author is who made the write. It is never sent with the token of another.
	Author Author `json:"author,omitzero"`
	// DependsOn is [EnqueueOptions].DependsOn.
	DependsOn []string `json:"dependsOn,omitempty"`
	// FirstKey is the key that Enqueue returned, if [Outbox.Retry] has replaced it.
	FirstKey string `json:"firstKey,omitempty"`
	// Attempts and LastError describe the failed attempts of this process.
	Attempts  int   `json:"-"`
	LastError error `json:"-"`
}

func (w *Write) size() int {
	n := len(w.Input) + len(w.Before)
	for _, key := range w.DependsOn {
		n += len(key)
	}
	return n
}

// FailedWrite is a write that was refused for good.
type FailedWrite struct {
	Write
	Refused *Refused  `json:"refused"`
	Since   time.Time `json:"since"`
}

// Outbox keeps writes in a file until the server has done them. It may be used concurrently. One
// process uses a file at a time, for one user.
//
// Each event is a line with a checksum, which is synced before [Client.Enqueue] returns; calls at
// the same time share a sync. A line that was cut off by a crash is left out. The file is written
// anew when most of it is done.
type Outbox struct {
	wake     chan struct{} // asks the client to look: something new waits
	canceled chan struct{} // ends the delay before a retry
	most     int           // bytes
	id       string        // begins the keys that are made from now on, so that none is made twice

	replacing sync.Mutex // held while the file is written anew; taken before mu

	mu      sync.Mutex // guards below
	file    *journal.Journal
	last    uint64 // number of the last key
	waiting []*Write
	failed  []*FailedWrite
	bytes   int // of the inputs of both
}

// event is a line of the file.
type event struct {
	Add    *Write       `json:"add,omitempty"`
	Sent   []string     `json:"sent,omitempty"` // with At
	At     time.Time    `json:"at,omitzero"`
	Done   []string     `json:"done,omitempty"`
	Failed *FailedWrite `json:"failed,omitempty"`
	// First says that no line before this one is about the write that failed.
	First bool `json:"first,omitempty"`
	// Again says that Add replaces the failed write with the same key.
	Again bool `json:"again,omitempty"`
	// Login completes the authors of waiting writes: it holds login.token and login.named.
	Login *[2]Author `json:"login,omitempty"`
	// Lost, with At, fails the writes that depend on a key. It shares the line that ends that
	// write, so that a crash cannot separate them.
	Lost string `json:"lost,omitempty"`

	report *[]*FailedWrite // if set, collects the writes that Lost fails
}

// OpenOutbox opens the file of an outbox, or creates it. Close must be called, after Run of its
// client has returned.
func OpenOutbox(path string) (*Outbox, error) {
	o := &Outbox{wake: make(chan struct{}, 1), canceled: make(chan struct{}, 1), most: MaxWaitingBytes, id: randomHex(16)}
	file, err := journal.Open(path, o.apply)
	if err != nil {
		return nil, fmt.Errorf("client: outbox: %w", err)
	}
	o.file = file
	return o, nil
}

// Close closes the file. What waits stays in it.
func (o *Outbox) Close() error {
	o.replacing.Lock()
	defer o.replacing.Unlock()
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.file.Close()
}

// apply reads an event of the file.
func (o *Outbox) apply(line []byte) error {
	var e event
	if err := json.Unmarshal(line, &e); err != nil {
		return err
	}
	o.do(e)
	return nil
}

// do changes what the outbox has in memory.
func (o *Outbox) do(e event) {
	if e.Login != nil {
		for _, w := range o.waiting {
			w.Author = login{token: e.Login[0], named: e.Login[1]}.complete(w.Author)
		}
	}
	if e.Add != nil {
		if e.Again {
			o.do(event{Done: []string{e.Add.Key}})
		}
		o.waiting = append(o.waiting, e.Add)
		o.bytes += e.Add.size()
	}
	for _, w := range o.waiting[:min(batchWrites, len(o.waiting))] { // a request has the first ones
		if w.Sent.IsZero() && slices.Contains(e.Sent, w.Key) {
			w.Sent = e.At
		}
	}
	done := e.Done
	if e.Failed != nil && !e.First {
		done = append(slices.Clip(done), e.Failed.Key)
	}
	var waited, refused int
	o.waiting, done, waited = without(o.waiting, done, func(w *Write) *Write { return w })
	o.failed, _, refused = without(o.failed, done, func(f *FailedWrite) *Write { return &f.Write })
	o.bytes -= waited + refused
	if e.Failed != nil {
		o.failed = append(o.failed, e.Failed)
		o.bytes += e.Failed.size()
	}
	if e.Lost != "" {
		o.failDependents(e)
	}
}

// without takes the writes with some keys out of a list, and returns the keys that it does not have
// and the size of the inputs. It looks no further than to the last of them: mostly they are the
// first.
func without[W any](list []W, keys []string, write func(W) *Write) (rest []W, missing []string, size int) {
	missing = slices.Clone(keys)
	kept := 0
	for i, w := range list {
		if len(missing) == 0 {
			if kept > 0 {
				return slices.Delete(list, kept, i), nil, size
			}
			clear(list[:i])
			return list[i:], nil, size
		}
		if at := slices.Index(missing, write(w).Key); at >= 0 {
			missing = slices.Delete(missing, at, at+1)
			size += write(w).size()
			continue
		}
		list[kept] = w
		kept++
	}
	clear(list[kept:])
	return list[:kept], missing, size
}

// record writes events and then does them. When it returns nil they are on the disk.
func (o *Outbox) record(events ...event) error {
	return o.update(func() ([]event, error) { return events, nil })
}

// update is record for events that depend on the state. It calls decide under the lock.
func (o *Outbox) update(decide func() ([]event, error)) error {
	o.mu.Lock()
	events, err := decide()
	if err == nil && len(events) > 0 {
		err = o.writeLocked(events)
	}
	at := o.file.End()
	o.mu.Unlock()
	if err == nil {
		err = o.file.Sync(at)
	}
	if err == nil {
		_ = o.compact(false) // or later: nothing is lost
	}
	return err
}

func (o *Outbox) writeLocked(events []event) error {
	lines, err := linesOf(events)
	if err != nil {
		return err
	}
	if err := o.file.Append(lines); err != nil {
		return err
	}
	for _, e := range events {
		o.do(e)
	}
	return nil
}

func linesOf(events []event) (lines [][]byte, err error) {
	for _, e := range events {
		line, err := json.Marshal(e)
		if err != nil {
			return nil, err
		}
		lines = append(lines, line)
	}
	return lines, nil
}

// compact writes the file anew, without what is done: if most of it is, or if it must be. Writes
// come and go meanwhile.
func (o *Outbox) compact(must bool) error {
	if must {
		o.replacing.Lock()
	} else if !o.replacing.TryLock() {
		return nil
	}
	defer o.replacing.Unlock()
	o.mu.Lock()
	if !must && !o.file.Grown() {
		o.mu.Unlock()
		return nil
	}
	events := make([]event, 0, len(o.failed)+len(o.waiting))
	for _, f := range o.failed {
		events = append(events, event{Failed: f, First: true})
	}
	for _, w := range o.waiting {
		add := *w // it may be sent meanwhile, and is changed then
		events = append(events, event{Add: &add})
	}
	from := o.file.End()
	o.mu.Unlock()

	lines, err := linesOf(events)
	if err == nil {
		err = o.file.Prepare(lines)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil {
		err = o.file.Replace(from)
	}
	if err != nil {
		o.file.Postpone()
	}
	return err
}

// add takes a write, in the place of a failed one if instead is its key. It is kept when add
// returns nil, and forgotten otherwise.
func (o *Outbox) add(w *Write, instead string) error {
	e := event{Add: w}
	var old *FailedWrite
	o.mu.Lock()
	if instead != "" {
		i := slices.IndexFunc(o.failed, func(f *FailedWrite) bool { return f.Key == instead })
		if i < 0 {
			o.mu.Unlock()
			return fmt.Errorf("client: outbox: no write with the key %s has failed", instead)
		}
		old, e.Done = o.failed[i], []string{instead}
	}
	if err := o.checkDependenciesLocked(w); err != nil {
		o.mu.Unlock()
		return err
	}
	count, size := len(o.waiting)+len(o.failed)+1, o.bytes+w.size()
	if old != nil {
		count, size = count-1, size-old.size()
	}
	if count > MaxWaiting || size > o.most {
		o.mu.Unlock()
		return ErrOutboxFull
	}
	if w.Key == "" {
		o.last++
		w.Key = fmt.Sprintf("%s/%d", o.id, o.last)
	} else {
		e.Done, e.Again = nil, true
	}
	err := o.writeLocked([]event{e})
	at := o.file.End()
	o.mu.Unlock()
	if err == nil {
		err = o.file.Sync(at)
	}
	if err != nil {
		o.mu.Lock()
		o.do(event{Done: []string{w.Key}, Failed: old})
		o.mu.Unlock()
		// The line may be on the disk all the same: the next file does not have it.
		return fmt.Errorf("client: outbox: %w", errors.Join(err, o.compact(true)))
	}
	_ = o.compact(false) // or later: nothing is lost
	select {
	case o.wake <- struct{}{}:
	default:
	}
	return nil
}

// next returns the writes to send now, in their order.
func (o *Outbox) next() []Write {
	o.mu.Lock()
	defer o.mu.Unlock()
	var batch []Write
	size := 0
	for _, w := range o.waiting {
		if size += w.size() + 256; len(batch) == batchWrites || len(batch) > 0 && (size > batchBytes || w.Author != batch[0].Author) {
			break
		}
		if len(w.DependsOn) > 0 && slices.ContainsFunc(batch, w.dependsOn) {
			break // the server would go on after a rejection
		}
		batch = append(batch, *w)
	}
	return batch
}

// Waiting returns the writes that the server has not done yet, in their order.
func (o *Outbox) Waiting() []Write {
	o.mu.Lock()
	defer o.mu.Unlock()
	out := make([]Write, len(o.waiting))
	for i, w := range o.waiting {
		out[i] = *w
	}
	return out
}

// Failed returns the writes that were refused, until they are retried or discarded.
func (o *Outbox) Failed() []FailedWrite {
	o.mu.Lock()
	defer o.mu.Unlock()
	out := make([]FailedWrite, len(o.failed))
	for i, f := range o.failed {
		out[i] = *f
	}
	return out
}

// Discard forgets a write that was refused.
func (o *Outbox) Discard(key string) error {
	if !slices.ContainsFunc(o.Failed(), func(f FailedWrite) bool { return f.Key == key }) {
		return fmt.Errorf("client: outbox: no write with the key %s has failed", key)
	}
	return o.record(event{Done: []string{key}})
}

// Cancel gives up a waiting write at once. One that was never sent is forgotten. Any other may have
// been applied: it moves to Failed with [CodeMutationStalled], without a call of OnFailed.
// In both cases its dependents move to Failed, also without one.
func (o *Outbox) Cancel(key string) (neverSent bool, err error) {
	err = o.update(func() ([]event, error) {
		i := slices.IndexFunc(o.waiting, func(w *Write) bool { return w.Key == key })
		if i < 0 {
			return nil, fmt.Errorf("client: outbox: no write with the key %s is waiting", key)
		}
		w := o.waiting[i]
		e := event{Lost: w.enqueuedAs(), At: time.Now()}
		if neverSent = w.Sent.IsZero(); neverSent {
			e.Done = []string{key}
		} else {
			e.Failed = &FailedWrite{*w, stalled("canceled"), e.At}
		}
		return []event{e}, nil
	})
	select {
	case o.canceled <- struct{}{}:
	default:
	}
	return neverSent && err == nil, err
}

// Retry puts a failed write at the end, with another input unless that is nil. It keeps its author.
// If its outcome is unknown it also keeps its key, so that it is applied at most once. After a
// conflict it overwrites the values that the conflict reported. Retry a write before its
// dependents.
func (o *Outbox) Retry(key string, input any) error {
	failed := o.Failed()
	i := slices.IndexFunc(failed, func(f FailedWrite) bool { return f.Key == key })
	if i < 0 {
		return fmt.Errorf("client: outbox: no write with the key %s has failed", key)
	}
	w, why := failed[i].Write, failed[i].Refused
	w.Attempts, w.LastError = 0, nil
	if !slices.Contains([]wire.Code{CodeMutationStalled, wire.CodeInternal, wire.CodeMutationUnknown}, why.Code) {
		w.FirstKey = w.enqueuedAs()
		w.Key, w.Sent = "", time.Time{}
	}
	if why.Code == wire.CodeConflict && why.Details != nil {
		w.Before = why.Details.Row
	}
	if input != nil {
		raw, err := inputOf(w.Name, input)
		if err != nil {
			return err
		}
		w.Input = raw
	}
	return o.add(&w, key)
}

// inputOf encodes an input that a request can have.
func inputOf(name string, input any) (json.RawMessage, error) {
	raw, err := json.Marshal(input)
	if err != nil {
		return nil, fmt.Errorf("client: the input of %s: %w", name, err)
	}
	if len(raw) > batchBytes {
		return nil, fmt.Errorf("client: the input of %s has more than %d bytes", name, batchBytes)
	}
	return raw, nil
}
