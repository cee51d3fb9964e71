package pglog

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
)

// One process serves an outbox at a time: the one whose listener holds an advisory lock. The lock
// is that of the session, so it is free when the process dies.

// outboxTurn is the shortest time between two attempts to take the lock.
const outboxTurn = time.Second

var errLockLost = errors.New("the connection that held the lock of the outbox was lost")

// outboxClaim is a request to the listener to hold the lock. It waits, is then granted, and ends
// when its maker withdraws it or the listener's connection is lost.
type outboxClaim struct {
	ctx       context.Context // ends with the claim
	end       context.CancelCauseFunc
	granted   chan struct{} // closed by the listener
	published chan struct{} // has an element after a call of tidewire.publish
	frozen    chan struct{} // has an element when the holder of the lock seems to be frozen
}

// frozenHolder finds the session that holds the lock if it has asked nothing for long. A listener
// asks at every beat, unless its process is frozen or its machine has gone.
const frozenHolder = `FROM pg_locks l JOIN pg_stat_activity a ON a.pid = l.pid
	WHERE l.locktype = 'advisory' AND l.granted AND ((l.classid::bigint << 32) | l.objid::bigint) = tidewire.lock_key('outbox')
	AND a.state_change < now() - interval '15 s'`

// withOutboxLock calls f once this process has the lock. The context of the claim ends if the lock
// is lost.
func (s *Store) withOutboxLock(ctx context.Context, f func(*outboxClaim) error) error {
	select {
	case s.claimant <- struct{}{}:
		defer func() { <-s.claimant }()
	case <-ctx.Done():
		return ctx.Err()
	}
	c := &outboxClaim{granted: make(chan struct{}), published: make(chan struct{}, 1), frozen: make(chan struct{}, 1)}
	c.ctx, c.end = context.WithCancelCause(ctx)
	s.setClaim(c)
	defer s.setClaim(nil)
	defer c.end(nil)
	for {
		select {
		case <-c.granted:
			return f(c)
		case <-c.frozen:
			if err := s.endFrozenHolder(ctx); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *Store) setClaim(c *outboxClaim) {
	s.claim.Store(c)
	signal(s.conns.claimsChanged)
}

// endFrozenHolder ends the holder's session. The notification makes the others try the lock.
func (s *Store) endFrozenHolder(ctx context.Context) error {
	return s.change(ctx, "ending a frozen process", "SELECT pg_terminate_backend(l.pid), pg_notify('tidewire_outbox', '') "+frozenHolder)
}

// queueLocking adds the statements that give up the lock of a withdrawn claim, and that try to take
// it for a waiting one.
func (s *listening) queueLocking(b *pgx.Batch) {
	claim := s.store.claim.Load()
	if s.granted != nil && s.granted != claim {
		s.granted = nil
		b.Queue(s.store.sql("SELECT pg_advisory_unlock(tidewire.lock_key('outbox')), pg_notify('tidewire_outbox', '')"))
	}
	if claim == nil || s.granted != nil || claim.ctx.Err() != nil {
		return
	}
	const tryLock = "SELECT pg_try_advisory_lock(tidewire.lock_key('outbox')), EXISTS (SELECT " + frozenHolder + ")"
	b.Queue(s.store.sql(tryLock)).QueryRow(func(r pgx.Row) error {
		var taken, frozen bool
		err := r.Scan(&taken, &frozen)
		switch {
		case taken:
			s.granted = claim
			close(claim.granted)
		case frozen:
			signal(claim.frozen)
		}
		return err
	})
}
