package pglog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
)

// Outgoing is a message that an application has published in its transaction, by
//
//	SELECT tidewire.publish('room.1', '{"text": "hello"}')
type Outgoing struct {
	Channel string
	Data    json.RawMessage
	// ID is that of the application, or one made for the message. It is the same when the message
	// comes again.
	ID string
}

const (
	outboxPage = 1000
	// outboxLanes is how many channels are served at once.
	outboxLanes = 32
	// outboxLook is how often the outbox is read although no notification has come.
	outboxLook = 30 * time.Second
)

// Outbox gives publish the messages that applications have published in committed transactions,
// those of a channel in the order of their calls, until ctx ends. One process does it at a time;
// the others wait to take its place. A message comes again if publish fails, or if the process ends
// before it is known that the message is out.
func (s *Store) Outbox(ctx context.Context, publish func(context.Context, Outgoing) error) {
	wait := backoff.Backoff{Initial: 100 * time.Millisecond, Max: 2 * time.Second, Jitter: true}
	for attempt := 1; ctx.Err() == nil; attempt++ {
		err := s.withOutboxLock(ctx, func(claim *outboxClaim) error {
			worked, err := s.serveOutbox(claim, publish)
			if worked {
				attempt = 1
			}
			return err
		})
		if err != nil && ctx.Err() == nil && s.conns.up.Load() {
			s.log.Warn("messages from tidewire.publish are delayed in the outbox", "error", err)
		}
		backoff.Sleep(ctx, wait.Delay(attempt))
	}
}

// serveOutbox publishes messages until that fails or the claim ends.
func (s *Store) serveOutbox(claim *outboxClaim, publish func(context.Context, Outgoing) error) (worked bool, err error) {
	since := "1:1:" // a snapshot before all transactions
	for {
		next, n, err := s.takeOutbox(claim.ctx, since, publish)
		if err != nil {
			return worked, err
		}
		worked = true
		since = next
		if n == outboxPage {
			continue
		}
		select {
		case <-claim.published:
		case <-time.After(outboxLook):
		case <-claim.ctx.Done():
			return worked, context.Cause(claim.ctx)
		}
	}
}

// takeOutbox publishes what transactions have committed that were not over at a snapshot, and
// returns the snapshot to go on from. So it never looks at the rows that it has deleted.
func (s *Store) takeOutbox(ctx context.Context, since string, publish func(context.Context, Outgoing) error) (next string, n int, err error) {
	const sql = `SELECT n.at, o.id, o.channel, o.data, o.message FROM (SELECT pg_current_snapshot()::text AS at) n LEFT JOIN LATERAL (
		SELECT * FROM tidewire.outbox o WHERE o.xid >= pg_snapshot_xmax($1::pg_snapshot) OR o.xid = ANY (ARRAY(SELECT pg_snapshot_xip($1::pg_snapshot)))
		ORDER BY o.id LIMIT $2) o ON true ORDER BY o.id`
	var id *int64
	var channel, data, message *string
	var ids []int64
	lanes := map[string][]Outgoing{}
	if err := s.eachRow(ctx, sql, []any{since, outboxPage}, []any{&next, &id, &channel, &data, &message}, func() error {
		if id == nil {
			return nil
		}
		m := Outgoing{Channel: *channel, Data: json.RawMessage(*data), ID: fmt.Sprint("outbox-", *id)}
		if message != nil && *message != "" {
			m.ID = *message
		}
		ids = append(ids, *id)
		lanes[m.Channel] = append(lanes[m.Channel], m)
		return nil
	}); err != nil {
		return since, 0, err
	}
	if len(ids) == 0 {
		return next, 0, nil
	}
	if err := publishLanes(ctx, lanes, publish); err != nil {
		return since, 0, err
	}
	if err := s.change(ctx, "emptying the outbox", "DELETE FROM tidewire.outbox WHERE id = ANY ($1)", ids); err != nil {
		return since, 0, err
	}
	if len(ids) == outboxPage { // there may be more
		next = since
	}
	return next, len(ids), nil
}

// publishLanes publishes the messages of each channel one after another, and different channels
// side by side.
func publishLanes(ctx context.Context, lanes map[string][]Outgoing, publish func(context.Context, Outgoing) error) error {
	var work sync.WaitGroup
	places := make(chan struct{}, outboxLanes)
	failed := make(chan error, len(lanes))
	for _, messages := range lanes {
		places <- struct{}{}
		work.Go(func() {
			defer func() { <-places }()
			for _, m := range messages {
				if err := publish(ctx, m); err != nil {
					failed <- err
					return
				}
			}
		})
	}
	work.Wait()
	close(failed)
	var errs []error
	for err := range failed {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
