package postgres

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// link is a replication connection. Its server process holds the lock and the slot, which are
// therefore free when the connection ends.
type link struct {
	// Set before follow, then read-only.
	d            *Database
	slot, system string             // the system and its timeline
	pg           *pgconn.PgConn     // used until begin
	conn         net.Conn           // used after begin
	in           *pgproto3.Frontend // read by one goroutine
	wake         chan struct{}      // asks for a status at once
	free         func()             // separates the connection from the context
	interval     time.Duration      // between statuses

	done *atomic.Uint64 // the place up to which the server need not keep anything for this link

	writing sync.Mutex // held while a message is written
}

// ask runs a short statement. It fails soon if the server is silent.
func (c *link) ask(ctx context.Context, sql string) ([][]string, error) {
	ctx, cancel := context.WithTimeout(ctx, c.d.opts.Timeout)
	defer cancel()
	return script(ctx, c.pg, sql)
}

// hold takes the lock of a durable slot. Only the holder of the lock touches the slot. hold tries
// again and again instead of waiting in the server, because a waiting statement would hinder
// vacuum.
func (c *link) hold(ctx context.Context) error {
	if c.d.opts.Slot == "" {
		return nil
	}
	for said := false; ; said = true {
		held, err := c.lock(ctx, "replication slot "+c.d.opts.Slot)
		if err != nil {
			return err
		}
		if held {
			c.d.count(func(s *Stats) { s.StandingBy = false })
			return nil
		}
		if !said {
			c.d.log.Info("another process has the slot; this one waits for it", "code", CodeSlotHeld, "slot", c.d.opts.Slot)
			c.d.count(func(s *Stats) { s.StandingBy = true })
		}
		if !backoff.Sleep(ctx, min(standbyEvery, c.d.opts.Heartbeat)) {
			return ctx.Err()
		}
	}
}

// lock tries to take an advisory lock, which the connection then has until it ends.
func (c *link) lock(ctx context.Context, what string) (held bool, err error) {
	rows, err := c.ask(ctx, fmt.Sprintf("SELECT pg_catalog.pg_try_advisory_lock(%d)", lockOf(what)))
	if err != nil {
		return false, fmt.Errorf("postgres: lock: %w", err)
	}
	return rows[0][0] == "t", nil
}

// lockOf is the number of the advisory lock for something that one process has at a time.
func lockOf(what string) int64 {
	h := fnv.New64a()
	_, _ = io.WriteString(h, "tidewire "+what)
	return int64(h.Sum64())
}

// create creates the slot. The server waits for all running transactions to end.
func (c *link) create(ctx context.Context, kind string) (lsn, error) {
	slow := time.AfterFunc(5*time.Second, func() {
		c.d.log.Warn("creating the slot waits for open transactions", "fix", "SELECT pid, xact_start, query FROM pg_stat_activity WHERE backend_xid IS NOT NULL ORDER BY xact_start")
	})
	defer slow.Stop()
	rows, err := script(ctx, c.pg, "CREATE_REPLICATION_SLOT "+sqltext.Quote(c.slot)+kind+" LOGICAL pgoutput NOEXPORT_SNAPSHOT")
	if err != nil {
		return 0, fmt.Errorf("postgres: create slot: %w", err)
	}
	c.d.log.Info("replication slot created", "slot", c.slot, "temporary", kind != "")
	return parseLSN(rows[0][1])
}

// begin starts the stream, with more options for pgoutput, and takes the connection over from the
// driver.
func (c *link) begin(ctx context.Context, at lsn) error {
	options := ""
	if c.d.version >= 140000 { // Without this, newer servers leave out the transaction of a probe.
		options = ", messages 'true'"
	}
	rows, err := c.ask(ctx, "SELECT setting FROM pg_settings WHERE name = 'wal_sender_timeout'")
	if err != nil {
		return err
	}
	c.interval = c.d.opts.Heartbeat
	if ms, _ := strconv.Atoi(rows[0][0]); ms > 0 { // 0 means never
		c.interval = max(min(c.interval, time.Duration(ms)*time.Millisecond/3), time.Millisecond)
	}
	if err := c.matchReads(ctx); err != nil {
		return err
	}
	if err := c.pg.SyncConn(ctx); err != nil {
		return err
	}
	h, err := c.pg.Hijack()
	if err != nil {
		return err
	}
	c.conn, c.pg = h.Conn, nil
	c.wake = make(chan struct{}, 1)
	c.free = interrupt(ctx, c.conn)
	in := &watched{conn: c.conn, ctx: ctx, timeout: c.d.opts.Timeout}
	c.in = pgproto3.NewFrontend(bufio.NewReaderSize(in, 64<<10), c.conn)
	c.in.SendQuery(&pgproto3.Query{String: "START_REPLICATION SLOT " + sqltext.Quote(c.slot) + " LOGICAL " + at.String() + " (proto_version '1', publication_names '" + c.d.opts.Publication + "'" + options + ")"})
	if err := c.in.Flush(); err != nil {
		return err
	}
	for {
		msg, err := c.in.Receive()
		switch msg := msg.(type) {
		case *pgproto3.CopyBothResponse:
			return nil
		case *pgproto3.ErrorResponse:
			return fmt.Errorf("postgres: start replication: %w", pgconn.ErrorResponseToPgError(msg))
		}
		if err != nil {
			return fmt.Errorf("postgres: start replication: %w", err)
		}
	}
}

// interrupt makes reads of a connection fail when the context ends. The function that it returns
// undoes this, and waits until it is undone.
func interrupt(ctx context.Context, conn net.Conn) func() {
	done := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		_ = conn.SetReadDeadline(time.Now())
		close(done)
	})
	return func() {
		if !stop() {
			<-done
		}
	}
}

// close ends the connection. It waits a moment for the server to release the slot.
func (c *link) close() {
	if c.pg != nil {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		_ = c.pg.Close(ctx)
		return
	}
	c.free()
	_ = c.conn.SetDeadline(time.Now().Add(2 * time.Second))
	if _, err := c.conn.Write([]byte{'X', 0, 0, 0, 4}); err == nil {
		_, _ = io.Copy(io.Discard, c.conn)
	}
	_ = c.conn.Close()
}

// watched is a connection whose reads fail when the context ends, or when nothing has come for the
// timeout.
type watched struct {
	conn    net.Conn
	ctx     context.Context
	timeout time.Duration
}

func (w *watched) Read(b []byte) (int, error) {
	if err := w.conn.SetReadDeadline(time.Now().Add(w.timeout)); err != nil {
		return 0, err
	}
	if err := w.ctx.Err(); err != nil { // checked after the deadline is set: a later cancel sets another deadline
		return 0, err
	}
	n, err := w.conn.Read(b)
	if ne, ok := errors.AsType[net.Error](err); ok && ne.Timeout() {
		err = errSilent
	}
	return n, err
}

func (c *link) read(s *stream, alarm *alarm) error {
	for {
		msg, err := c.in.Receive()
		if err != nil {
			return fmt.Errorf("postgres: replication: %w", err)
		}
		switch msg := msg.(type) {
		case *pgproto3.CopyData:
			if err := c.data(s, msg.Data); err != nil {
				return err
			}
			if !s.open {
				if reason := alarm.take(); reason != "" {
					s.reset(lsn(c.d.delivered.Load()), reason)
				}
			}
		case *pgproto3.ErrorResponse:
			return fmt.Errorf("postgres: replication: %w", pgconn.ErrorResponseToPgError(msg))
		case *pgproto3.CopyDone, *pgproto3.CommandComplete:
			return errors.New("postgres: replication: the server ended the stream")
		}
	}
}

// data handles one packet of the stream: a message of pgoutput, or a sign of life.
func (c *link) data(s *stream, b []byte) error {
	switch {
	case len(b) >= 25 && b[0] == 'w':
		raise(&c.d.seen, binary.BigEndian.Uint64(b[1:]))
		return s.take(b[25:])
	case len(b) == 18 && b[0] == 'k':
		end := binary.BigEndian.Uint64(b[1:])
		if !s.open { // everything that was committed before this place has been delivered
			raise(&c.d.delivered, end)
			raise(&c.d.seen, end)
		}
		if b[17] != 0 {
			return c.report(0, false)
		}
		return nil
	}
	return errProtocol
}

// status confirms what was delivered and asks for a sign of life, even while the sink blocks.
func (c *link) status(ctx context.Context, cancel context.CancelFunc) {
	defer cancel()
	t := time.NewTicker(c.interval)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		case <-c.wake:
		}
		if err := c.advance(ctx, true); err != nil {
			c.d.log.Warn("cannot confirm the replication position; disconnecting", "error", err)
			return
		}
	}
}

// advance lets the slot release what was delivered, if the server cannot take that for the
// acknowledgement of a standby.
func (c *link) advance(ctx context.Context, ask bool) error {
	if err := c.report(0, ask); err != nil { // the keepalive must not wait for the check
		return err
	}
	at := c.done.Load() // before the check, so that it covers no commit made under a newer setting
	ctx, cancel := context.WithTimeout(ctx, min(max(c.interval, 500*time.Millisecond), 2*time.Second))
	defer cancel()
	switch err := c.d.checkAsynchronous(ctx); {
	case errors.Is(err, errSynchronous):
		return err
	case err != nil:
		return nil // the next heartbeat tries again
	}
	return c.report(at, false)
}

func appendStatus(b []byte, written, flushed uint64, ask bool) []byte {
	b = append(b, 'd', 0, 0, 0, 38, 'r')
	for _, n := range []uint64{written, flushed, written, uint64(time.Since(epoch).Microseconds())} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	if ask {
		return append(b, 1)
	}
	return append(b, 0)
}

// report sends a status. A flush position other than zero is withdrawn at once: see standby.go.
func (c *link) report(flushed uint64, ask bool) error {
	var b []byte
	if flushed != 0 {
		b = appendStatus(b, flushed, flushed, false)
	}
	b = appendStatus(b, c.done.Load(), 0, ask)
	c.writing.Lock()
	defer c.writing.Unlock()
	if err := c.conn.SetWriteDeadline(time.Now().Add(c.d.opts.Timeout)); err != nil {
		return err
	}
	_, err := c.conn.Write(b)
	return err
}

// epoch is the beginning of PostgreSQL's clock.
var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
