package postgres

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/tidewire/tidewire/internal/base/backoff"
	logs "github.com/tidewire/tidewire/stream"
)

// lead follows the server for all, whenever no other process does. It returns an error only for a
// problem that it cannot solve.
func (d *Database) lead(ctx context.Context, store logs.Store, log string) error {
	delay := backoff.Backoff{Initial: 100 * time.Millisecond, Max: 3 * time.Second, Jitter: true}
	reason := "another process is the replication leader"
	for attempt := 1; ; attempt++ {
		l := &leader{d: d, store: store, log: log, relations: map[uint32][]byte{}, ignored: map[uint32]bool{}, wake: make(chan struct{}, 1), room: make(chan struct{}, 1)}
		l.said.Store(time.Now().UnixNano())
		err := l.connection(ctx, reason)
		l.sayFarewell(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if isFatal(err) && d.Stats().Resets == 0 { // later it may pass, as when a password changes
			return err
		}
		wait := delay.Delay(attempt)
		switch silent := time.Since(time.Unix(0, l.said.Load())); {
		case err == nil: // another was faster
			continue
		case l.done.Load() == 0: // it did not lead
		case silent < 2*sharedBeat:
			attempt = 0
		default: // others may reach the log
			wait += 3 * standbyEvery
		}
		reason = "the connection that all processes share was lost"
		d.log.Warn("shared change feed disconnected; retrying", "attempt", attempt, "error", err)
		if !backoff.Sleep(ctx, wait) {
			return nil
		}
	}
}

// leader appends to the log what the server sends. One goroutine reads the server, another appends.
type leader struct {
	d     *Database
	store logs.Store
	log   string
	lock  string        // what the leader has
	done  atomic.Uint64 // everything before is in the log
	said  atomic.Int64  // when the log took an entry last, in nanoseconds

	requested time.Time      // when await last asked for a slot
	last      *logs.Position // of the entry appended last; nil before the first, which may follow anybody's

	// Used by the goroutine that reads.
	relations map[uint32][]byte // as they were described last
	begin     []byte            // of a transaction that has had nothing for the feed; nil if there is none
	open      bool              // in a transaction
	logs      []string          // schemas of logs in this database: what is appended there must not come back
	ignored   map[uint32]bool   // their relations

	wake, room chan struct{} // have an element when there is something to append, or room for more

	mu     sync.Mutex // guards below
	chunks []*chunk   // to be appended
	bytes  int
}

// chunk is an entry that grows until it is appended.
type chunk struct {
	data  []byte
	known map[uint32]bool // the relations that it describes
	end   lsn             // behind the last transaction that ends in it, or zero
}

func (l *leader) connection(ctx context.Context, reason string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var err error
	if l.lock, err = leaderOf(ctx, l.store, l.log); err != nil {
		return err
	}
	if err := l.await(ctx); err != nil {
		return err
	}
	if err := l.d.checkAsynchronous(ctx); err != nil {
		return err
	}
	pg, err := pgconn.ConnectConfig(ctx, l.d.replication.Load())
	if err != nil {
		if f := replicationRefused(err); f.Fatal {
			return fatal(f)
		}
		return fmt.Errorf("postgres: replication: %w", err)
	}
	c := &link{d: l.d, pg: pg, done: &l.done}
	defer c.close()
	if held, err := c.lock(ctx, l.lock); err != nil || !held { // another was faster
		return err
	}
	// The lock has another name if the store lost its logs meanwhile.
	if lock, err := leaderOf(ctx, l.store, l.log); err != nil || lock != l.lock {
		return err
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	failed := make(chan error, 1)
	tasks.Go(func() {
		defer cancel()
		failed <- l.append(ctx)
	})
	own, err := l.d.query(ctx, `SELECT nspname FROM pg_namespace n WHERE `+isLogSchema)
	if err != nil {
		return err
	}
	for _, schema := range own {
		l.logs = append(l.logs, schema[0])
	}
	c.slot = fmt.Sprintf("tidewire_%016x", rand.Uint64())
	at, err := c.create(ctx, " TEMPORARY")
	if err != nil {
		return err
	}
	l.done.Store(uint64(at))
	l.push(&chunk{data: append(binary.BigEndian.AppendUint64([]byte{entryReset}, uint64(at)), reason...)})
	if err := c.begin(ctx, at); err != nil {
		return err
	}
	l.d.log.Info("this node is the replication leader", "slot", c.slot, "position", at.String())
	tasks.Go(func() { c.status(ctx, cancel) })
	err = l.read(ctx, c)
	cancel()
	if other := <-failed; other != nil && !errors.Is(other, context.Canceled) {
		err = other
	}
	return err
}

// depose ends the connection of the leader, as the role that it has.
func (d *Database) depose(ctx context.Context, lock string) error {
	config := d.replication.Load().Copy()
	delete(config.RuntimeParams, "replication")
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()
	_, err = script(ctx, conn, leaderSQL("pg_terminate_backend(pid)", lock))
	return err
}

// sayFarewell lets the next leader begin at once. The entry fails if one has begun already.
func (l *leader) sayFarewell(ctx context.Context) {
	if l.last == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_, _ = l.store.Append(ctx, l.log, []byte(farewell), logs.AppendOptions{Expect: l.last, Retain: sharedKept})
}

// await returns when there is no leader, and a slot is free. It has no replication connection
// meanwhile, as servers allow few. It ends the connection of a leader that says nothing, although
// the log is there.
func (l *leader) await(ctx context.Context) error {
	defer l.d.slotless.Store(false)
	var last logs.Position
	for since := time.Now(); ; {
		now, err := l.d.slotsNow(ctx, l.lock)
		if err != nil || !now.led && now.free > 0 {
			return err
		}
		l.d.slotless.Store(!now.led)
		head, err := l.store.Head(ctx, l.log)
		if err != nil || head.Position != last || !now.led {
			last, since = head.Position, time.Now()
		}
		if !now.led {
			l.requestSlot(ctx)
		}
		if time.Since(since) > sharedSilence {
			err := l.d.depose(ctx, l.lock)
			l.d.log.Warn("replication leader unresponsive; terminating its connection", "error", err)
			since = time.Now()
		}
		if err := l.pause(ctx, now.led); err != nil {
			return err
		}
		if at, heard := l.d.pulse.last(); heard.After(since) {
			last, since = at, heard
		}
	}
}

// pause waits until the server should be asked again, which it need not be while a leader is heard.
func (l *leader) pause(ctx context.Context, led bool) error {
	backoff.Sleep(ctx, standbyEvery/2)
	err := ctx.Err()
	if err == nil && led {
		err = l.d.pulse.awaitDoubt(ctx)
	}
	if err != nil {
		return err
	}
	backoff.Sleep(ctx, rand.N(standbyEvery)) // not all at once: servers allow few connections for replication
	return ctx.Err()
}

func (l *leader) read(ctx context.Context, c *link) error {
	for {
		msg, err := c.in.Receive()
		if err != nil {
			return fmt.Errorf("postgres: replication: %w", err)
		}
		switch msg := msg.(type) {
		case *pgproto3.CopyData:
			b := msg.Data
			switch {
			case len(b) > 25 && b[0] == 'w':
				if err := l.forward(b[25:]); err != nil {
					return err
				}
				if err := l.wait(ctx); err != nil {
					return err
				}
			case len(b) == 18 && b[0] == 'k':
				l.idle(lsn(binary.BigEndian.Uint64(b[1:])))
				if b[17] != 0 {
					if err := c.report(0, false); err != nil {
						return err
					}
				}
			default:
				return errProtocol
			}
		case *pgproto3.ErrorResponse:
			return fmt.Errorf("postgres: replication: %w", pgconn.ErrorResponseToPgError(msg))
		case *pgproto3.CopyDone, *pgproto3.CommandComplete:
			return errors.New("postgres: replication: the server ended the stream")
		}
	}
}

// idle notes that everything before a place was sent.
func (l *leader) idle(at lsn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.open && l.bytes == 0 {
		raise(&l.done, uint64(at))
	}
}

// forward adds a message to what is to be appended. A transaction that has nothing for the feed is
// left out, or the entry that says so would be the next such transaction.
func (l *leader) forward(payload []byte) error {
	switch op := payload[0]; op {
	case 'B':
		l.begin, l.open = append([]byte{}, payload...), true
	case 'C':
		m := message{s: string(payload[1:])}
		c, err := m.commit()
		if err != nil {
			return err
		}
		if l.begin == nil {
			l.add(payload, c.end)
		}
		l.begin, l.open = nil, false
	case 'M': // of a probe, or of another program
		if len(payload) > 10 && payload[1] == 1 && strings.HasPrefix(string(payload[10:]), "tidewire\x00") {
			l.start()
		}
	case 'R':
		oid, ok := oidOf(payload)
		if !ok {
			return errProtocol
		}
		m := message{s: string(payload[1:])}
		r, err := m.relation()
		if err != nil {
			return err
		}
		if l.ignored[oid] = slices.Contains(l.logs, r.schema); l.ignored[oid] {
			return nil
		}
		l.start()
		l.relations[oid] = append([]byte{messageKnown}, payload[1:]...)
		l.add(payload, 0, oid)
	case 'I', 'U', 'D':
		oid, ok := oidOf(payload)
		if !ok {
			return errProtocol
		}
		if l.ignored[oid] {
			return nil
		}
		l.start()
		if len(payload) > l.d.opts.MaxTransaction {
			payload = []byte{messageLong}
		}
		l.add(payload, 0, oid)
	case 'T':
		m := message{s: string(payload[1:])}
		oids, err := m.truncate()
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(oids, func(oid uint32) bool { return !l.ignored[oid] }) {
			return nil
		}
		l.start()
		l.add(payload, 0, oids...)
	}
	return nil
}

// start adds the beginning of a transaction that has something for the feed.
func (l *leader) start() {
	if l.begin != nil {
		l.add(l.begin, 0)
		l.begin = nil
	}
}

// add adds a message about some relations. end is the place behind its transaction, if it ends it.
func (l *leader) add(payload []byte, end lsn, about ...uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var c *chunk
	if n := len(l.chunks); n > 0 && l.chunks[n-1].known != nil && len(l.chunks[n-1].data)+len(payload) < sharedEntry {
		c = l.chunks[n-1]
	} else {
		c = &chunk{data: []byte{entryMessages}, known: map[uint32]bool{}}
		l.pushLocked(c)
	}
	before := len(c.data)
	for _, oid := range about {
		if !c.known[oid] && payload[0] != 'R' {
			if text := l.relations[oid]; len(c.data)+len(text) > sharedEntry { // a TRUNCATE of many
				l.bytes += len(c.data) - before
				c, before = &chunk{data: []byte{entryMessages}, known: map[uint32]bool{}}, 1
				l.pushLocked(c)
			}
			c.put(l.relations[oid])
		}
		c.known[oid] = true
	}
	c.end = max(c.end, end)
	if len(payload) < sharedEntry {
		c.put(payload)
		l.bytes += len(c.data) - before
		return
	}
	l.bytes += len(c.data) - before
	for len(payload) > 0 {
		n, kind := min(len(payload), sharedEntry), byte(entryPart)
		if n == len(payload) {
			kind = entryLast
		}
		l.pushLocked(&chunk{data: append([]byte{kind}, payload[:n]...)})
		payload = payload[n:]
	}
}

func (c *chunk) put(payload []byte) {
	if len(payload) > 0 {
		c.data = append(binary.AppendUvarint(c.data, uint64(len(payload))), payload...)
	}
}

func (l *leader) push(c *chunk) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pushLocked(c)
}

func (l *leader) pushLocked(c *chunk) {
	l.chunks = append(l.chunks, c)
	l.bytes += len(c.data)
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// wait returns when there is room for another message.
func (l *leader) wait(ctx context.Context) error {
	for {
		l.mu.Lock()
		full := l.bytes > sharedWaiting
		l.mu.Unlock()
		if !full {
			return nil
		}
		select {
		case <-l.room:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// append appends what there is, and says that the leader is there when there is nothing.
func (l *leader) append(ctx context.Context) error {
	beat := time.NewTicker(sharedBeat)
	defer beat.Stop()
	next := &chunk{data: []byte{entryBeat}}
	term := fmt.Sprintf("%016x", rand.Uint64())
	for n := 0; ; n++ {
		if next != nil {
			a, err := l.insist(ctx, next.data, logs.AppendOptions{Key: fmt.Sprint(term, n), Expect: l.last, Retain: sharedKept})
			if err != nil {
				return err
			}
			l.last = &a.Position
			l.appended(next)
		}
		if next = l.next(); next != nil {
			continue
		}
		select {
		case <-l.wake:
		case <-beat.C:
			next = &chunk{data: []byte{entryBeat}}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// next takes the oldest chunk.
func (l *leader) next() *chunk {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.chunks) == 0 {
		return nil
	}
	c := l.chunks[0]
	l.chunks = l.chunks[1:]
	return c
}

func (l *leader) appended(c *chunk) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.data[0] != entryBeat {
		l.bytes -= len(c.data)
	}
	raise(&l.done, uint64(c.end))
	l.said.Store(time.Now().UnixNano())
	select {
	case l.room <- struct{}{}:
	default:
	}
}

// insist appends an entry, also when the log is away for a while. Another leader ends it.
func (l *leader) insist(ctx context.Context, data []byte, o logs.AppendOptions) (a logs.Appended, err error) {
	ctx, cancel := context.WithTimeout(ctx, sharedPatience)
	defer cancel()
	delay := backoff.Backoff{Initial: 20 * time.Millisecond, Max: time.Second, Jitter: true}
	for attempt := 1; ; attempt++ {
		if a, err = l.store.Append(ctx, l.log, data, o); err == nil {
			return a, nil
		}
		if errors.Is(err, logs.ErrMoved) || errors.Is(err, logs.ErrInvalid) || !backoff.Sleep(ctx, delay.Delay(attempt)) {
			return a, fmt.Errorf("postgres: the log of the feed: %w", err)
		}
	}
}
