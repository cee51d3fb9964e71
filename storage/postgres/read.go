package postgres

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
)

// snapshot is a transaction that reads.
type snapshot struct {
	conn  *pgconn.PgConn
	fence feed.Fence
	d     *Database // nil within a write

	prepares bool // its statements may stay prepared
	outdated bool // one that was prepared earlier has failed
	actors   actorState
}

// Fence implements [feed.Snapshot].
func (s *snapshot) Fence() feed.Fence { return s.fence }

const walPage, walPageHeader = 8192, 24

// readFence is the fence of a read. It also knows where the log ended when its snapshot was taken.
type readFence struct {
	*fence
	d   *Database
	end lsn
}

// Delivered implements [sqlinfo.DeliveredFence].
func (f *readFence) Delivered() bool { return f.d.hasDelivered(f.end) }

// beginRead returns the statements that begin a read. One SELECT makes all settings and takes the
// snapshot. Its last two values are the snapshot and the end of the log, which is past everything
// that the snapshot sees.
func (d *Database) beginRead(ctx context.Context, conn *pgconn.PgConn) string {
	mode := "READ ONLY"
	if sqlrole.Probes(ctx) {
		mode = "READ WRITE"
	}
	calls := append(d.settingCalls(ctx, conn), setLocal("array_nulls", "'on'"), setLocal("row_security", d.rowSecuritySetting()),
		"pg_current_snapshot()", "pg_current_wal_insert_lsn()")
	return d.beginDiscarded("ISOLATION LEVEL REPEATABLE READ "+mode, calls...)
}

// Read implements [feed.Database].
func (d *Database) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	prepares := d.mayPrepare(lanes.WorkOf(ctx))
	return d.withConnection(ctx, lanes.Read, unreadable, func(conn *pgx.Conn) error {
		err := d.readOn(ctx, conn.PgConn(), prepares, f)
		prepares = false
		return err
	})
}

func unreadable(err error) error { return fmt.Errorf("postgres: read: %w", err) }

func (d *Database) readOn(ctx context.Context, conn *pgconn.PgConn, prepares bool, f func(feed.Snapshot) error) error {
	defer endTransaction(ctx, conn)
	s, err := d.snapshot(ctx, conn)
	if err != nil {
		return fmt.Errorf("postgres: read: %w", err)
	}
	s.prepares = prepares
	err = f(s)
	if err != nil && s.outdated {
		err = fmt.Errorf("%w: %w", errOutdated, err)
	}
	if _, e := script(ctx, conn, "ROLLBACK"); e != nil && err == nil {
		err = fmt.Errorf("postgres: read: %w", e)
	}
	return err
}

// snapshot begins a transaction that sees everything that the stream has begun to deliver.
func (d *Database) snapshot(ctx context.Context, conn *pgconn.PgConn) (*snapshot, error) {
	warned := time.Now().Add(time.Second)
	wait := backoff.Backoff{Initial: time.Millisecond, Max: 50 * time.Millisecond}
	for attempt := 1; ; attempt++ {
		delivered := d.delivered.Load()
		rows, err := script(ctx, conn, d.beginRead(ctx, conn))
		if err != nil {
			return nil, err
		}
		taken := rows[0][len(rows[0])-2:]
		fence, err := parseFence(taken[0])
		if err != nil {
			return nil, err
		}
		end, err := parseLSN(taken[1])
		if err != nil {
			return nil, err
		}
		raise(&d.lastXID, fence.xmax)
		xid, hidden := d.begun.hiddenFrom(fence)
		if !hidden {
			if end%walPage == walPageHeader { // the stream reports the same place without the header
				end -= walPageHeader
			}
			raise(&d.readLSN, uint64(end))
			if uint64(end) < delivered { // This is no position of the stream, so only a probe can tell.
				end = math.MaxUint64
			}
			return &snapshot{conn: conn, fence: &readFence{fence: fence, d: d, end: end}, d: d}, nil
		}
		if _, err := script(ctx, conn, "ROLLBACK"); err != nil {
			return nil, err
		}
		if now := time.Now(); now.After(warned) {
			warned = now.Add(10 * time.Second)
			d.warnOfHiddenCommit(ctx, conn, xid)
		}
		if !backoff.Sleep(ctx, wait.Delay(attempt)) {
			return nil, ctx.Err()
		}
	}
}

// warnOfHiddenCommit logs that a read waits for a commit. Without a synchronous standby, that
// happens only while the database or this node is short of CPU.
func (d *Database) warnOfHiddenCommit(ctx context.Context, conn *pgconn.PgConn, xid uint64) {
	advice := "the database or this node may be overloaded"
	rows, err := script(ctx, conn, "SHOW synchronous_standby_names")
	if err == nil && rows[0][0] != "" {
		advice = "check whether the synchronous standby responds"
	}
	d.log.Warn("a read waits for a commit that is in the log but not visible: "+advice, "xid", xid)
}

// fence returns the fence of a snapshot that is taken now.
func (d *Database) fence(ctx context.Context) (*fence, error) {
	rows, err := d.query(ctx, "SELECT pg_current_snapshot()")
	if err != nil {
		return nil, err
	}
	return parseFence(rows[0][0])
}

// Select implements [feed.Snapshot]. Arguments are strings in the server's text format, or nil.
// Their type follows from the statement: from a cast or a comparison.
func (s *snapshot) Select(ctx context.Context, q feed.Select) (out []row.Row, err error) {
	if err := s.Stream(ctx, q, rowstream.All(&out)); err != nil {
		return nil, err
	}
	return out, nil
}

// Stream implements [rowstream.Snapshot].
func (s *snapshot) Stream(ctx context.Context, q feed.Select, to rowstream.Sink) error {
	args, err := encode(q.Args)
	if err != nil {
		return err
	}
	ctx, rows := newReceiver(ctx, s.conn, q.Table, to)
	err = s.rows(ctx, q.SQL, args, func(values [][]byte) error { return rows.take(0, values) })
	return readError(q.Table, rows.close(err))
}

// SelectMany implements [feed.BatchSnapshot].
func (s *snapshot) SelectMany(ctx context.Context, b feed.Batch, f func(i int, r row.Row)) error {
	return s.StreamMany(ctx, b, rowstream.Sink{Take: func(i int, r row.Row) error {
		f(i, r)
		return nil
	}})
}

// StreamMany implements [rowstream.BatchSnapshot].
func (s *snapshot) StreamMany(ctx context.Context, b feed.Batch, to rowstream.Sink) error {
	args, err := encode(b.Shared)
	if err != nil {
		return err
	}
	for k := range b.Args[0] {
		column := make([]any, len(b.Args))
		for i := range b.Args {
			column[i] = b.Args[i][k]
		}
		texts, err := encode(column)
		if err != nil {
			return err
		}
		args = append(args, textArray(texts))
	}
	ctx, rows := newReceiver(ctx, s.conn, b.Table, to)
	err = s.rows(ctx, b.SQL, args, func(values [][]byte) error {
		if len(values) == 0 {
			return fmt.Errorf("%w: no columns", feed.ErrAltered)
		}
		n, err := strconv.Atoi(string(values[0]))
		if err != nil || n < 1 || n > len(b.Args) {
			return fmt.Errorf("a row for number %q of %d", values[0], len(b.Args))
		}
		return rows.take(n-1, values[1:])
	})
	return readError(b.Table, rows.close(err))
}

// encode turns arguments into parameters. Nil is NULL.
func encode(args []any) ([][]byte, error) {
	out := make([][]byte, len(args))
	for i, v := range args {
		switch v := v.(type) {
		case nil:
		case string:
			out[i] = []byte(v) // not nil, even if v is empty
		default:
			return nil, fmt.Errorf("postgres: argument %d of a read is a %T: text in the server's format, or nil", i+1, v)
		}
	}
	return out, nil
}

// textArray writes an array of text.
func textArray(items [][]byte) []byte {
	out := []byte{'{'}
	for i, item := range items {
		if i > 0 {
			out = append(out, ',')
		}
		if item == nil {
			out = append(out, "NULL"...)
			continue
		}
		out = append(out, '"')
		for _, c := range item {
			if c == '"' || c == '\\' {
				out = append(out, '\\')
			}
			out = append(out, c)
		}
		out = append(out, '"')
	}
	return append(out, '}')
}

func readError(t *row.Table, err error) error {
	const undefinedColumn, cannotCoerce = "42703", "42846"
	e, raised := errors.AsType[*pgconn.PgError](err)
	if raised && e.Where == "" && (e.Code == undefinedColumn || e.Code == cannotCoerce) {
		return fmt.Errorf("postgres: read %s: %w: %w: %w", t.Name, feed.ErrAltered, sqlinfo.ErrColumnsChanged, err)
	}
	if err = misfit(err); err != nil {
		return fmt.Errorf("postgres: read %s: %w", t.Name, err)
	}
	return nil
}

// misfit marks the errors of statements that do not fit their table any more.
func misfit(err error) error {
	switch sqlState(err) {
	case "42703", "42P01", "42804", "42883": // no such column, no such table, other types
		if raised, ok := errors.AsType[*pgconn.PgError](err); ok && raised.Where != "" {
			return &functionError{err: err, where: raised.Where}
		}
		return fmt.Errorf("%w: %w", feed.ErrAltered, err)
	}
	return err
}

// functionError is a name or a type that does not fit in the body of a trigger, a default or a
// policy's function. Callers treat it as [feed.ErrAltered], since a migration may be the cause, but
// more often the function relies on another search path.
type functionError struct {
	err   error
	where string
}

func (e *functionError) Error() string {
	innermost, _, _ := strings.Cut(e.where, "\n")
	return fmt.Sprintf("a function of the database fails (%s): %v; correct it, or add the schema that it needs to the search_path of Tidewire's role", innermost, e.err)
}

func (e *functionError) Unwrap() []error { return []error{feed.ErrAltered, e.err} }

func rowOf(values [][]byte, t *row.Table) (_ row.Row, err error) {
	if len(values) != len(t.Columns) {
		return nil, fmt.Errorf("%w: %d columns instead of %d", feed.ErrAltered, len(values), len(t.Columns))
	}
	total := 0
	for _, v := range values {
		total += len(v)
	}
	var text strings.Builder // one copy of the row's text, shared by its values
	text.Grow(total)
	for _, v := range values {
		text.Write(v)
	}
	rest := text.String()
	r := make(row.Row, len(values))
	for i, v := range values {
		if v == nil {
			continue
		}
		if r[i], err = row.ParseText(t.Columns[i].Type, rest[:len(v)]); err != nil {
			return nil, fmt.Errorf("%w: column %s: %w", feed.ErrAltered, t.Columns[i].Name, err)
		}
		rest = rest[len(v):]
	}
	return r, nil
}
