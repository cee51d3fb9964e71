package mysql

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/row"
)

const (
	// pastAge is the time after which a snapshot is replaced, so that InnoDB can purge old rows.
	pastAge = time.Second
	// minPastAge bounds the rate of snapshots that are requested early.
	minPastAge = 50 * time.Millisecond
	// pastTimeout bounds a statement of a past. The decoder waits for its lookups.
	pastTimeout = 5 * time.Second
)

// pastKeeper has a recent [past] for the decoder of one stream. It takes no connection unless a
// followed table has a cascading foreign key, or no key. It is safe for concurrent use.
type pastKeeper struct {
	s *stream

	mu sync.Mutex // guards below, and is held during their statements
	// next replaces current once the decoder has passed it. Either may be nil.
	current, next *past
}

// run renews the past until the stream ends.
func (k *pastKeeper) run() {
	tick := time.NewTicker(pastAge)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-k.s.renewal:
		case <-k.s.life.Done():
			return
		}
		if k.s.awaitTables(k.s.life) == nil {
			k.renew()
		}
		backoff.Sleep(k.s.life, minPastAge)
	}
}

// renew takes the next snapshot, unless the decoder has yet to pass the last one.
func (k *pastKeeper) renew() {
	if !k.s.d.tables.Load().needsPast() {
		return
	}
	k.mu.Lock()
	k.promoteLocked()
	isWaiting := k.next != nil
	// The decoder lags. Tables are then read again, so that a migration does not wait for it.
	if isWaiting && k.current != nil && !k.current.lockedAt.IsZero() && time.Since(k.current.lockedAt) > pastAge {
		k.release(k.current)
		k.current = nil
	}
	k.mu.Unlock()
	if isWaiting {
		return
	}
	next, err := k.take()
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil { // An old snapshot must not stay for as long as the failures last.
		k.s.d.log.Debug("no snapshot for cascades", "error", err)
		k.release(k.current)
		k.current = nil
	}
	k.next = next
	k.promoteLocked()
}

func (k *pastKeeper) take() (*past, error) {
	d := k.s.d
	ctx, cancel := context.WithTimeout(k.s.life, pastTimeout)
	defer cancel()
	c, err := d.acquire(ctx, d.cascades)
	if err != nil {
		return nil, err
	}
	p := &past{conn: c, latest: map[*row.Table]map[row.Value]row.Row{}, invalid: map[*row.Table]bool{}}
	p.window, p.tables = k.s.openWindow()
	p.upper, err = k.s.takeSnapshot(ctx, c, p.window)
	if err == nil {
		_, err = c.ExecContext(ctx, "SAVEPOINT unlocked")
	}
	if err != nil {
		k.release(p)
		return nil, err
	}
	return p, nil
}

func (k *pastKeeper) promoteLocked() {
	if k.next != nil && k.s.decodedSoFar() >= k.next.upper {
		k.release(k.current)
		k.current = k.next
		k.next = nil
	}
}

// release ends a past, which may be nil.
func (k *pastKeeper) release(p *past) {
	if p != nil {
		k.s.closeWindow(p.window)
		k.s.d.cascades.rollBackAndRelease(p.conn)
	}
}

// close is called when neither the decoder nor run is at work.
func (k *pastKeeper) close() {
	k.release(k.current)
	k.release(k.next)
}

// ask calls f with the past after the changes that an open transaction has so far.
func (k *pastKeeper) ask(open *transaction, f func(context.Context, *past) error) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.promoteLocked()
	if k.current == nil {
		return errNoPast
	}
	committed, isComplete := k.s.drain(k.current.window)
	if !isComplete {
		return errNoPast
	}
	k.current.overlay(committed, open)
	if k.s.d.maria && k.current.lockedAt.IsZero() {
		k.current.lockedAt = time.Now()
		k.s.requestRenewal()
	}
	ctx, cancel := context.WithTimeout(k.s.life, pastTimeout)
	defer cancel()
	err := f(ctx, k.current)
	if errors.Is(err, errNoPast) { // Each change would invalidate the table again until then.
		k.s.requestRenewal()
	}
	return err
}
