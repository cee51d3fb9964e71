package rowguard

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/stream"
)

// settling says what [ledger.settle] does beside applying the backlog.
type settling uint8

const (
	eventsOnly settling = iota
	readIfUsed          // read the row if a backend has written its data
	opening             // read the row, because a user opens its data
	adopting            // read the row, and withhold nothing from it any more
)

var errUnconfirmedRow = errors.New("only the change feed can tell whether the row was moved or replaced")

func (id rowID) logName() string {
	sum := sha256.Sum256([]byte(id.entity + keySeparator + id.key))
	return "row-owner/" + hex.EncodeToString(sum[:16])
}

// columnKey implements [rowcheck.Key].
type columnKey map[string]string

func (k columnKey) Column(name string) (string, bool) {
	text, known := k[name]
	return text, known
}

// revision is one update of the record of a row.
type revision struct {
	*ledger
	id       rowID
	mode     settling
	audience rowcheck.Audience
	used     bool
	read     digests // nil unless a read has found the row
	events   []rowEvent
	upTo     feed.Position // behind the events
	began    time.Time
}

func (r *revision) key() columnKey {
	key := columnKey{}
	for i, text := range strings.SplitN(r.id.key, keySeparator, len(r.audience.Key)) {
		key[r.audience.Key[i]] = text
	}
	return key
}

// settle brings the record of a row up to date, and returns it.
//
// A read may be ahead of the feed, and show a new row before the deletion of the old one has
// arrived. So it counts only after a barrier, and only if no insert or deletion waits then.
func (l *ledger) settle(ctx context.Context, id rowID, mode settling) (owner, error) {
	g := l.guards
	ctx, cancel := context.WithTimeout(ctx, g.opts.Timeout)
	defer cancel()
	unlock, err := l.lock(ctx, id)
	if err != nil {
		return owner{}, err
	}
	defer unlock()
	if mode == opening && l.isVerified(id) {
		return owner{}, nil
	}
	r := &revision{ledger: l, id: id, mode: mode, began: time.Now()}
	l.mu.Lock()
	r.audience = l.audiences[id.entity]
	r.used = mode >= opening || l.backlogLocked(id).used
	l.mu.Unlock()
	if r.used && mode != eventsOnly {
		if err := r.readRow(ctx); err != nil {
			return owner{}, err
		}
	}
	var unconfirmed digests
	if g.WithoutFeed() {
		unconfirmed = r.read
		r.read = nil
	}
	r.takeEvents()
	o, err := r.store(ctx)
	if err != nil {
		return o, err
	}
	r.finish(o)
	if mode == opening && unconfirmed != nil && o.mayBeReplacedBy(unconfirmed, r.audience) {
		return o, errUnconfirmedRow
	}
	return o, nil
}

func (l *ledger) isVerified(id rowID) bool {
	if l.guards.WithoutFeed() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.verified[id]
}

// readRow goes on without the row if it cannot be read, as when a column is not granted. The feed
// still shows its deletion.
func (r *revision) readRow(ctx context.Context) error {
	g := r.guards
	table, found, err := g.opts.Engine.ReadRow(ctx, r.id.entity, r.key())
	if err != nil || found == nil {
		return ctx.Err()
	}
	r.read = digestsOf(table, found)
	return g.Wait(ctx, g.Ticket())
}

func insertsOrDeletes(e rowEvent) bool { return e.op != feed.Update }

func (r *revision) takeEvents() {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.backlogLocked(r.id)
	b.taken = len(b.events)
	r.events = b.events
	r.upTo = r.position
	r.used = r.used || b.used
	if slices.ContainsFunc(r.events, insertsOrDeletes) {
		r.read = nil
	}
}

// finish removes the events that the record now reflects.
func (r *revision) finish(o owner) {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.backlogs[r.id]
	b.events = b.events[b.taken:]
	r.queued -= b.taken
	b.taken = 0
	b.used = b.used && !r.used
	if len(b.events) == 0 && !b.used {
		delete(r.backlogs, r.id)
	}
	isCurrent := r.read != nil && r.lastGap.Before(r.began) && !slices.ContainsFunc(b.events, insertsOrDeletes)
	if !isCurrent || o.isDeleted() || !o.ForeignUntil.IsZero() {
		return
	}
	if len(r.verified) >= maxVerified {
		clear(r.verified)
	}
	r.verified[r.id] = true
}

// store revises the stored record, and begins again if another node was first.
func (r *revision) store(ctx context.Context) (owner, error) {
	if r.audience.Key == nil { // A reload has removed the entity's row guards.
		return owner{}, nil
	}
	for {
		o, err := r.tryStore(ctx)
		if !errors.Is(err, stream.ErrMoved) {
			return o, err
		}
	}
}

func (r *revision) tryStore(ctx context.Context) (o owner, err error) {
	store := r.guards.opts.Store
	page, err := stream.Last(ctx, store, r.id.logName(), 1)
	if err != nil {
		return o, err
	}
	var stored stream.Entry
	if len(page.Entries) > 0 {
		stored = page.Entries[0]
		page.Head.Offset = stored.Offset
		if err := json.Unmarshal(stored.Data, &o); err != nil {
			return o, err
		}
	} else if needed, err := r.needsRecord(ctx); !needed {
		return o, err
	}
	applied := r.validPosition(feed.Position(o.Position), stored.Time)
	if err := r.revise(ctx, &o, applied); err != nil {
		return o, err
	}
	if bytes.Equal(o.encode(), stored.Data) && applied == feed.Position(o.Position) {
		return o, nil
	}
	o.Position = []byte(max(applied, r.upTo))
	opts := stream.AppendOptions{Expect: &page.Head.Position, Retain: stream.Retention{Count: 1}, Lasting: true}
	_, err = store.Append(ctx, r.id.logName(), o.encode(), opts)
	return o, err
}

// validPosition returns the position of a record, or none if the feed has begun before it since the
// record was written. The database was then restored or replaced, and uses such positions again.
func (l *ledger) validPosition(p feed.Position, written time.Time) feed.Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	if written.Before(l.lastReset) && p > l.resetTo {
		return ""
	}
	return p
}

// needsRecord decides about a row that has none. Its data may be older than its row guard, so a
// deletion looks for that under the names that follow from the key.
func (r *revision) needsRecord(ctx context.Context) (bool, error) {
	if r.used || !slices.ContainsFunc(r.events, func(e rowEvent) bool { return e.op == feed.Delete }) {
		return r.used, nil
	}
	for _, rule := range r.rulesOf(r.id.entity) {
		if found, err := r.find(ctx, rule); err != nil || found.Exists {
			return found.Exists, err
		}
	}
	return false, nil
}

func (r *revision) find(ctx context.Context, rule *Rule) (Retained, error) {
	key := r.key()
	return r.guards.opts.Keepers[rule.kind](ctx, Place{Pattern: rule.text, Name: rule.nameOf(key), Key: key})
}

// revise applies what has happened behind a position.
func (r *revision) revise(ctx context.Context, o *owner, applied feed.Position) error {
	if r.read != nil && applied <= r.upTo {
		o.observe(r.read, r.audience)
	}
	deletedAt, foreignUntil := o.DeletedAt, o.ForeignUntil
	for _, e := range r.events {
		if e.position > applied {
			o.apply(e, r.audience)
		}
	}
	if r.mode == adopting && !o.isDeleted() {
		o.ForeignUntil = time.Time{}
		o.Leftovers = nil
		return nil
	}
	hasNewDeletion := o.isDeleted() || !o.ForeignUntil.Equal(foreignUntil) && !o.ForeignUntil.Equal(deletedAt)
	var leftovers []string
	for _, rule := range r.rulesOf(r.id.entity) {
		if !hasNewDeletion && !slices.Contains(o.Leftovers, rule.subject) {
			continue
		}
		found, err := r.find(ctx, rule)
		if err != nil {
			return err
		}
		if found.Exists && found.Since.IsZero() {
			leftovers = append(leftovers, rule.subject)
		}
	}
	o.Leftovers = leftovers
	return nil
}
