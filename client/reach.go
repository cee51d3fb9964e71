package client

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/wire"
)

// reach is one question to the server: which versions of the live queries have everything that is
// committed. Calls of Reach that come before it is sent share it.
type reach struct {
	conn *connection
	id   string
	done chan struct{} // closed when the client has these versions, or err is set

	// Guarded by Client.mu.
	err   error
	lists map[*rows]target // those that are not there yet; nil before the answer
}

// target is a version of rows to wait for.
type target struct {
	wire.ListVersion
	qid  string // of the rows
	past string // the epoch of the rows when the answer came
}

// errAskAgain means that the connection or the rows are no longer those that were asked about.
var errAskAgain = errors.New("client: to be asked again")

// Reach waits until the rows of all live queries have everything that was committed to the database
// before the call, whoever wrote it, and OnChange has returned for them. It does not wait for
// queries that the server refuses. Without a connection it waits for the next one. A callback must
// not call it.
//
// The error is that of ctx, [ErrStopped], or a [*wire.Error] if the server does not know the
// question.
func (c *Client) Reach(ctx context.Context) error {
	for {
		err := c.tryReach(ctx)
		var refused *wire.Error
		switch {
		case err == nil:
			return nil
		case errors.Is(err, errAskAgain):
			continue
		case errors.As(err, &refused) && refused.Retry > 0:
			if backoff.Sleep(ctx, refused.Retry) {
				continue
			}
			err = ctx.Err()
		}
		return fmt.Errorf("client: reach: %w", err)
	}
}

func (c *Client) tryReach(ctx context.Context) error {
	conn, err := c.ready(ctx)
	if err != nil {
		return err
	}
	c.mu.Lock()
	if c.conn != conn {
		c.mu.Unlock()
		return errAskAgain
	}
	r := conn.reach
	if r == nil {
		r = &reach{conn: conn, id: strconv.FormatUint(c.ids.Add(1), 36), done: make(chan struct{})}
		conn.reach = r
		for _, s := range c.orderedLocked() { // the question is about those that are asked for before it
			if _, ok := s.source.(*rows); ok {
				conn.queue.hurry(s)
			}
		}
		conn.queue.push(r)
	}
	c.mu.Unlock()
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *reach) frameLocked(time.Time) []byte {
	r.conn.reach = nil
	r.conn.reaches[r.id] = r
	return encode(outgoing{Type: wire.TypeReach, ID: r.id})
}

func (r *reach) finishLocked(err error) {
	delete(r.conn.reaches, r.id)
	r.err = err
	close(r.done)
}

// reachedLocked takes the server's answer.
func (conn *connection) reachedLocked(m *incoming) {
	r := conn.reaches[m.ID]
	if r == nil {
		return
	}
	r.lists = map[*rows]target{}
	for s := range conn.c.liveRowsLocked() {
		if at, ok := m.Lists[s.qid]; ok {
			r.lists[s] = target{at, s.qid, s.list.epoch}
		}
	}
}

// arriveLocked ends the questions whose versions are there. It is called when callbacks have
// returned.
func (conn *connection) arriveLocked() {
	for _, r := range conn.reaches {
		if r.lists == nil {
			continue
		}
		var err error
		for s, at := range r.lists {
			switch {
			case s.phase != live:
				delete(r.lists, s)
			case s.qid != at.qid, s.list.epoch != at.past && s.list.epoch != at.Epoch: // they have begun anew
				err = errAskAgain
			case !s.behind && s.list.version >= at.Offset: // versions rise when the epoch changes
				delete(r.lists, s)
			}
		}
		if err != nil || len(r.lists) == 0 {
			r.finishLocked(err)
		}
	}
}
