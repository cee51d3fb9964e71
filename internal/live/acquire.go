package live

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"sort"
	"strconv"
	"time"

	"github.com/tidewire/tidewire/internal/base/budget"
	"github.com/tidewire/tidewire/internal/base/claims"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Acquire returns the entry of a query with an input, ready to be read. Callers with the same input
// share it, if the attributes of their actors are the same, as far as the query uses them. The
// entry is read once, and all callers wait for that read. Each successful call needs one
// [Entry.Release].
//
// An entry with subqueries, includes or aggregates also shows the transactions that reached it
// before the call or during its first read. If that takes another read, Acquire waits for it, up to
// a tenth of [Options.ReadTimeout].
//
// A call that waits for its turn times out once a whole [Options.ReadTimeout] has passed in which
// no entry of the query got its first rows. The entry then keeps its place among the reads for
// [Options.Linger], so that the next call continues to wait where this one stopped.
func (e *Engine) Acquire(ctx context.Context, name string, input, actor json.RawMessage) (*Entry, error) {
	return e.AcquireFor(ctx, "", name, input, actor)
}

// AcquireFor is [Engine.Acquire] for a client, which may hold as many entries as it leaves free.
// Those that others hold already cost it nothing.
func (e *Engine) AcquireFor(ctx context.Context, client, name string, input, actor json.RawMessage) (*Entry, error) {
	for {
		tp := e.declared.query(name)
		if tp == nil {
			return nil, ErrUnknown
		}
		opened := tp.cost.opened.Load()
		attempt, cancel := context.WithTimeoutCause(ctx, e.opts.ReadTimeout, ErrTimeout)
		en, err := e.acquireOnce(attempt, client, tp, input, actor)
		cancel()
		timedOut := errors.Is(err, context.DeadlineExceeded) && errors.Is(context.Cause(attempt), ErrTimeout)
		switch {
		case errors.Is(err, errReplanned), errors.Is(err, ErrRedeclared):
			continue
		case timedOut && tp.cost.opened.Load() > opened: // The database answers, and others came first.
			continue
		case timedOut:
			err = fmt.Errorf("%w: %s", ErrTimeout, name)
		}
		return en, err
	}
}

// errReplanned means that the table was altered during Acquire.
var errReplanned = errors.New("live: the query was recompiled")

func (e *Engine) acquireOnce(ctx context.Context, client string, tp *template, input, actor json.RawMessage) (*Entry, error) {
	asked := time.Now()
	tp, input, err := e.windowOf(ctx, tp, input, actor)
	if err != nil {
		return nil, err
	}
	defer e.releaseForm(tp)
	p, err := e.compile(ctx, tp)
	if err != nil {
		return nil, err
	}
	if tp.admit != nil {
		if err := tp.admit(p); err != nil {
			return nil, err
		}
	}
	in, err := p.q.Input(input, actor)
	if errors.Is(err, row.ErrSyntax) && e.isReplanned(ctx, p) {
		return nil, errReplanned
	}
	if err != nil {
		return nil, err
	}
	in.Hash ^= tp.generation // subscribers of the replaced query must not get its frames
	id := ident{t: tp, text: in.Text, copy: copyOf(ctx)}
	if tp.policy != nil || p.delegation != nil {
		canonical := []byte("null")
		if len(actor) > 0 {
			if canonical, err = sortedJSON(e.declared.shownTo(p, actor)); err != nil {
				return nil, fmt.Errorf("%w: actor: %w", query.ErrInput, err)
			}
		}
		id.actor = string(canonical)
		h := fnv.New64a()
		_, _ = h.Write(canonical)
		in.Hash ^= h.Sum64()
	}
	e.noticeOutage()
	request := opening{id: id, client: client, plan: p, input: in, actor: actor, asked: asked}
	return e.outage.overload.admit(ctx, tp, e.opts.ReadTimeout/3, func(ctx context.Context) (*Entry, error) {
		return request.openOverSpares(ctx, e)
	})
}

// isReplanned describes the table of a plan again, and reports whether that has replaced the plan.
// A migration may have made a value valid that the plan has rejected.
func (e *Engine) isReplanned(ctx context.Context, p *plan) bool {
	e.refresh(ctx, p.table)
	return p.t.plan.Load() != p
}

// opening is a call of [Engine.Acquire] whose input has been checked.
type opening struct {
	id     ident
	client string
	plan   *plan
	input  query.Input
	actor  json.RawMessage
	asked  time.Time
}

// open finds or makes the entry, and waits until it may be shown.
func (o opening) open(ctx context.Context, e *Engine) (*Entry, error) {
	id, client, p := o.id, o.client, o.plan
	en, ready, err := e.hold(id, client)
	if err != nil {
		return nil, err
	}
	if en == nil {
		bound, err := p.q.BindShared(o.input)
		if err != nil {
			return nil, err
		}
		if en, ready, err = e.reserve(id, client, p, bound, budget.HasAdmission(ctx)); err != nil {
			return nil, err
		}
	}
	if ready != nil {
		en.admitted.CompareAndSwap(false, budget.HasAdmission(ctx)) // Another caller may have made it.
		noteOpener(en, o.actor)
		select {
		case <-ready:
			err = en.Err()
		case <-ctx.Done():
			err = ctx.Err()
		case <-e.stopped:
			err = ErrStopped
		}
	}
	switch {
	case err != nil:
	case ready == nil && en.needsRead():
		err = en.awaitRead(ctx)
	default:
		err = en.awaitWoken(ctx)
		if err == nil {
			err = en.strategy().awaitCurrent(ctx, en)
		}
	}
	if err == nil && p.readsClock() {
		err = en.awaitPresent(ctx, o.asked)
	}
	if err != nil {
		en.release(errors.Is(err, context.DeadlineExceeded))
		return nil, err
	}
	if ready != nil {
		id.t.cost.opened.Add(1)
	}
	return en, nil
}

// sortedJSON returns a JSON object with sorted members. Numbers stay as they are written:
// [row.CanonicalJSON] would round them, and two actors with large ids would become one.
func sortedJSON(raw json.RawMessage) ([]byte, error) {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	var v map[string]any
	if err := d.Decode(&v); err != nil {
		return nil, err
	}
	return json.Marshal(v)
}

// hold takes a reference to an entry, or returns nil if there is none. ready is nil when the entry
// has been read; otherwise it is closed when the entry has been read or has ended.
func (e *Engine) hold(id ident, client string) (en *Entry, ready chan struct{}, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.holdLocked(id, client)
}

func (e *Engine) holdLocked(id ident, client string) (en *Entry, ready chan struct{}, err error) {
	en = e.entries[id]
	if en == nil {
		return nil, nil, nil
	}
	if pool := id.t.pool; en.refs == 0 && !pool.shares.take(en, client, pool.most) {
		return nil, nil, ErrEntries
	}
	en.refs++
	id.t.pool.setIdle(en, 0)
	en.mu.Lock()
	defer en.mu.Unlock()
	if !en.inUseLocked() {
		en.wakeLocked()
	}
	en.setReleasedLocked(false)
	return en, en.ready, nil
}

// reserve makes an entry and asks for its first read.
func (e *Engine) reserve(id ident, client string, p *plan, bound *query.Bound, admitted bool) (*Entry, chan struct{}, error) {
	e.mu.Lock()
	if en, ready, err := e.holdLocked(id, client); en != nil || err != nil {
		e.mu.Unlock()
		return en, ready, err
	}
	select {
	case <-e.stopped:
		e.mu.Unlock()
		return nil, nil, ErrStopped
	default:
	}
	if !e.declared.inForceLocked(id.t) {
		e.mu.Unlock()
		return nil, nil, ErrRedeclared
	}
	en := e.newEntry(id, p, bound)
	en.refs = 1
	en.admitted.Store(admitted)
	en.stale.Store(e.outage.active.Load())
	pool := id.t.pool
	if !pool.shares.take(en, client, pool.most) {
		e.mu.Unlock()
		return nil, nil, ErrEntries
	}
	var evicted *Entry
	if pool.size >= pool.most {
		evicted = e.evictLocked(pool) // one that lingers: not all are in use
	}
	if id.actor != "" {
		en.actor = json.RawMessage(id.actor)
		en.attributes = claims.WithoutToken(en.actor)
	}
	id.t.outlet.registerLocked(en)
	e.entries[id] = en
	pool.size++
	if f := id.t.form; f != nil {
		f.users++
		en.holdsForm = true
	}
	ready := en.ready
	e.mu.Unlock()
	if evicted != nil {
		evicted.bury(nil)
	}
	var due int64
	// A backend often sends its next request only after this one, so a wait would gather nothing.
	// Its gates come together while the readers are busy, like any other entries.
	if p.sharing != nil && (client != "" || id.t.verdictOnly) {
		due = p.sharing.firstReadAt(e.now(), ready)
	}
	e.file(en, due, func(t *table) bool { return t.plans[id.t] == p })
	return en, ready, nil
}

// nameLocked gives a new entry its id on the wire.
func (e *Engine) nameLocked(en *Entry) {
	hash := fmt.Sprintf("%016x", en.bound.Input.Hash)
	en.id = hash
	for n := 1; e.ids[en.id] != nil; n++ {
		en.id = hash + "-" + strconv.Itoa(n)
	}
	e.ids[en.id] = en
}

func (e *Engine) newEntry(id ident, p *plan, bound *query.Bound) *Entry {
	en := &Entry{e: e, holders: &p.table.holders, ident: id, plan: p, bound: bound, place: -1, ready: make(chan struct{}), read: readState{intake: holding}}
	en.oweLocked() // nobody else has it yet
	en.outlet = id.t.outlet
	en.current.Store(new(p.open(en)))
	return en
}

// file adds a new entry to its table and asks for its first read at a time. The entry fails if
// planned, which is called with the table's mu held, says that its plan has been replaced.
func (e *Engine) file(en *Entry, due int64, planned func(*table) bool) {
	t := en.plan.table
	t.mu.Lock()
	current := planned(t)
	if current && !en.dead.Load() {
		t.insertLocked(en)
		if !t.broken.Load() { // otherwise replan asks for the read
			en.mu.Lock()
			e.reads.requestLocked(en, due)
			en.mu.Unlock()
		}
	}
	t.yield()
	if !current {
		e.fail(en, errReplanned)
	}
}

// Release gives the entry back. After the last release the entry lingers ([Options.Linger]) and
// then ends. Releases beyond those are ignored.
func (en *Entry) Release() { en.release(false) }

// release is Release. An entry that has not been read yet lingers only if the caller has timed out,
// and so will probably try again.
func (en *Entry) release(timedOut bool) {
	e := en.e
	e.mu.Lock()
	if en.refs == 0 {
		e.mu.Unlock()
		return
	}
	en.refs--
	if en.refs > 0 || en.dead.Load() {
		e.mu.Unlock()
		return
	}
	pool := en.ident.t.pool
	pool.shares.free(en)
	en.mu.Lock()
	en.setReleasedLocked(true)
	cold := en.ready != nil
	en.mu.Unlock()
	if cold && !timedOut || e.opts.Linger < 0 || en.tooLargeToLinger() {
		e.forgetLocked(en)
		e.mu.Unlock()
		en.bury(nil)
		return
	}
	en.expires = e.now() + int64(e.opts.Linger)
	if !en.lingering {
		e.lingerLocked(en)
	}
	pool.setIdle(en, en.lingerWeightLocked())
	var evicted []*Entry
	for pool.idleBytes > int64(e.opts.LingerBytes) {
		evicted = append(evicted, e.evictLocked(pool)) // Only a lingerer has a weight.
	}
	e.mu.Unlock()
	for _, oldest := range evicted {
		oldest.bury(nil)
	}
}

// lingerLocked adds an entry to the lingerers, in the order in which they expire.
func (e *Engine) lingerLocked(en *Entry) {
	pool := en.ident.t.pool
	place := sort.Search(len(pool.lingerers), func(i int) bool { return pool.lingerers[i].at > en.expires })
	pool.lingerers = slices.Insert(pool.lingerers, place, lingerer{en, en.expires})
	en.lingering = true
}

// lingerer is an entry that was released for the last time. It may have been acquired again since.
type lingerer struct {
	en *Entry
	at int64 // when it ends, on the engine's clock
}

// evictLocked removes the entry that has lingered longest. It returns nil if no entry lingers.
func (e *Engine) evictLocked(pool *pool) *Entry {
	for len(pool.lingerers) > 0 {
		en, at := pool.lingerers[0].en, pool.lingerers[0].at
		pool.lingerers[0] = lingerer{}
		pool.lingerers = pool.lingerers[1:]
		en.lingering = false
		switch {
		case en.refs > 0 || en.dead.Load():
		case en.expires > at: // it was acquired and released again
			e.lingerLocked(en)
		default:
			e.forgetLocked(en)
			return en
		}
	}
	return nil
}

// expire ends the entries that have lingered long enough, or all that linger.
func (e *Engine) expire(all bool) {
	e.expireIn(&e.pool, all)
	e.expireIn(&e.rowChecks.pool, all)
}

// expireIn ends a few entries at a time, to hold the lock only briefly.
func (e *Engine) expireIn(pool *pool, all bool) {
	for more := true; more; {
		more = false
		var gone []*Entry
		now := e.now()
		e.mu.Lock()
		for n := 0; len(pool.lingerers) > 0 && (all || pool.lingerers[0].at <= now); n++ {
			if n == 256 {
				more = true
				break
			}
			l := pool.lingerers[0]
			pool.lingerers[0] = lingerer{}
			pool.lingerers = pool.lingerers[1:]
			l.en.lingering = false
			switch {
			case l.en.refs > 0 || l.en.dead.Load():
			case !all && l.en.expires > now: // it was acquired and released again
				e.lingerLocked(l.en)
			default:
				e.forgetLocked(l.en)
				gone = append(gone, l.en)
			}
		}
		e.mu.Unlock()
		for _, en := range gone {
			en.bury(nil)
		}
	}
}

func (e *Engine) runLinger(ctx context.Context) {
	tick := time.NewTicker(max(min(e.opts.Linger/8, time.Second), time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			e.expire(false)
		case <-ctx.Done():
			return
		}
	}
}

// Fail ends the entry for all its holders, as [Options.Failed] describes. It is for a caller that
// cannot deliver what the entry shows.
func (en *Entry) Fail(err error) { en.e.fail(en, err) }

// fail ends an entry that cannot go on.
func (e *Engine) fail(en *Entry, err error) {
	e.mu.Lock()
	was := en.dead.Load()
	e.forgetLocked(en)
	e.mu.Unlock()
	if !was {
		en.outlet.fail(en, err)
	}
}

// forgetLocked removes an entry from the registry. The caller holds mu, and calls bury after
// releasing it.
func (e *Engine) forgetLocked(en *Entry) {
	en.ident.t.pool.setIdle(en, 0)
	if e.entries[en.ident] == en {
		delete(e.entries, en.ident)
		en.ident.t.pool.size--
	}
	if s := e.shared[en.ident]; s != nil && s.en == en {
		delete(e.shared, en.ident)
	}
	if e.ids[en.id] == en {
		delete(e.ids, en.id)
	}
	if !en.dead.Swap(true) && en.refs > 0 {
		en.ident.t.pool.shares.free(en)
	}
}

// bury frees what an entry holds. The entry has left the registry already.
func (en *Entry) bury(err error) {
	en.mu.Lock()
	p := en.plan
	if en.holdsForm {
		en.holdsForm = false
		defer en.e.releaseForm(en.ident.t)
	}
	if err != nil && en.err == nil {
		en.err = err
	}
	if en.ready != nil {
		if en.err == nil {
			en.err = ErrRead
		}
		close(en.ready)
		en.ready = nil
	}
	en.endMarksLocked()
	en.holders.setReading(en, false)
	if en.pausedLocked() { // a worker takes its jobs out of their groups
		en.e.workers.scheduleLocked(en)
	}
	if !en.scheduled {
		en.releaseJobs(en.jobs...)
		en.jobs, en.captured, en.result = nil, nil, nil
	}
	en.mu.Unlock()
	en.e.expiries.remove(en)
	p.table.remove(en)
	en.strategy().end(en)
	en.logMu.Lock()
	en.forgetLocked()
	_ = en.countLargeLocked(0) // only growth fails
	en.countOwnLocked(nil)
	en.win.disown()
	en.logMu.Unlock()
}
