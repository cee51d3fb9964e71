package sqlite

import (
	"context"
	"errors"
	"fmt"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/ext/fts5"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
)

// maxStatements is how many statements a connection keeps.
const maxStatements = 64

// feedReader is a connection that reads. It must not be used concurrently.
type feedReader struct {
	*conn
	statements map[string]*statement
	version    int64 // of the schema that the statements were made for
}

func (d *Database) newReader() (*feedReader, error) {
	c, err := connect(d.path, d.opts.BusyTimeout)
	if err != nil {
		return nil, err
	}
	r := &feedReader{conn: c, statements: map[string]*statement{}}
	if err := fts5.Register(c.Conn); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	if err := c.Exec("PRAGMA query_only = ON"); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return r, nil
}

// statement returns a prepared statement, and keeps it for the next time.
func (r *feedReader) statement(sql string) (*statement, error) {
	if s := r.statements[sql]; s != nil {
		return s, nil
	}
	stmt, tail, err := r.PrepareFlags(sql, sqlite3.PREPARE_PERSISTENT)
	switch {
	case err != nil:
		return nil, err
	case stmt == nil || tail != "" || !stmt.ReadOnly():
		if stmt != nil {
			err = stmt.Close()
		}
		return nil, errors.Join(errors.New("not one query"), err)
	}
	if len(r.statements) == maxStatements {
		r.forget()
	}
	s := &statement{Stmt: stmt}
	r.statements[sql] = s
	return s, nil
}

func (r *feedReader) forget() {
	for sql, s := range r.statements {
		_ = s.Close() // the error of its last step
		delete(r.statements, sql)
	}
}

func (r *feedReader) numbers(sql string) ([]int64, error) {
	s, err := r.statement(sql)
	if err != nil {
		return nil, err
	}
	rows, err := s.rows()
	if err != nil || len(rows) == 0 {
		return nil, errors.Join(err, sqlite3.CORRUPT)
	}
	var out []int64
	for _, v := range rows[0] {
		out = append(out, v.Int())
	}
	return out, nil
}

// state is one state of the file: the first and the last entry of the log.
type state struct{ first, last int64 }

const endsSQL = `SELECT (SELECT min(id) FROM main._tidewire_changes), (SELECT max(id) FROM main._tidewire_changes)`

// maxMends is how often a read repairs the triggers before it gives up.
const maxMends = 10

// begin begins a read transaction in which all followed tables have their triggers. It calls note
// with the state while it holds Database.mu. If alone is true, it also keeps commits of this
// process out.
func (d *Database) begin(ctx context.Context, r *feedReader, alone bool, note func(state)) (state, error) {
	if d.opts.Inspect {
		return state{}, r.Exec("BEGIN")
	}
	for range maxMends {
		s, ok, err := d.tryBegin(r, alone, note)
		if err != nil {
			r.rollback()
			return state{}, err
		}
		if ok {
			return s, nil
		}
		r.rollback()
		if err := d.mendWhenQuiet(ctx, r); err != nil {
			return state{}, err
		}
	}
	return state{}, errors.New("the triggers are changed again and again: check whether another version of Tidewire uses the file")
}

// schemaText is the SQL of a schema.
type schemaText struct {
	all    string
	tables map[int64]string // the followed tables by number
}

func (c *conn) schemaText() (s schemaText, err error) {
	rows, err := c.all(`SELECT (SELECT def FROM main._tidewire_tables AS t WHERE t.name = s.name AND type = 'table'), name || ' ' || coalesce(sql, '') FROM main.sqlite_schema AS s`)
	s.tables = map[int64]string{}
	for _, r := range rows {
		s.all += r[1].Text() + "\n"
		if !r[0].IsNull() {
			s.tables[r[0].Int()] = r[1].Text()
		}
	}
	return s, err
}

// undone reports whether a table may have been altered in a way that its triggers do not show, for
// example if a column was dropped and added again. This may be the case if the text of the table
// differs, or if the whole schema reads the same although its version has changed.
func (s schemaText) undone(before schemaText) bool {
	for def, sql := range before.tables {
		if now, ok := s.tables[def]; ok && now != sql {
			return true
		}
	}
	return s.all == before.all
}

func (d *Database) tryBegin(r *feedReader, alone bool, note func(state)) (s state, ok bool, err error) {
	if alone {
		d.committing.Lock()
		defer d.committing.Unlock()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := r.Exec("BEGIN"); err != nil {
		return s, false, err
	}
	version, err := r.numbers("PRAGMA main.schema_version")
	if err != nil {
		return s, false, err
	}
	if r.version != version[0] { // SQLite compiles statements again by itself, but does not adapt the columns of *
		r.forget()
		r.version = version[0]
	}
	if d.verified.Load() != version[0] {
		if reasons, stray, log, err := r.altered(); err != nil || !log || len(reasons)+len(stray) > 0 {
			return s, false, err
		}
		defs, err := r.followed()
		if err != nil {
			return s, false, err
		}
		for def := range d.tables {
			if _, current := defs[def]; !current {
				delete(d.tables, def)
			}
		}
		schema, err := r.schemaText()
		if err != nil {
			return s, false, err
		}
		for def, sql := range d.schema.tables {
			if schema.tables[def] != sql { // the same triggers may fit columns of other types
				delete(d.tables, def)
			}
		}
		if schema.undone(d.schema) {
			d.undone.Store(true)
		}
		d.schema = schema
		d.verified.Store(version[0])
	}
	if d.undone.Load() {
		return s, false, nil
	}
	ends, err := r.numbers(endsSQL)
	if err != nil {
		return s, false, err
	}
	s = state{ends[0], ends[1]}
	note(s)
	return s, true, nil
}

// borrow calls f with a connection that reads.
func (d *Database) borrow(ctx context.Context, f func(*feedReader) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case <-d.closing: // an idle reader may still be available
		return ErrClosed
	default:
	}
	r, err := d.takeReader(ctx)
	if err != nil {
		return err
	}
	defer func() { d.readers <- r }()
	old := r.SetInterrupt(ctx)
	defer r.SetInterrupt(old)
	err = f(r)
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

func (d *Database) takeReader(ctx context.Context) (*feedReader, error) {
	select {
	case r := <-d.readers:
		return r, nil
	default:
	}
	if lanes.WorkOf(ctx).Second {
		return nil, lanes.ErrBusy
	}
	select {
	case r := <-d.readers:
		return r, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-d.closing:
		return nil, ErrClosed
	}
}

// read calls f in a read transaction.
func (d *Database) read(ctx context.Context, f func(*feedReader) error) error {
	return d.borrow(ctx, func(r *feedReader) error {
		defer r.rollback()
		if _, err := d.begin(ctx, r, false, func(state) {}); err != nil {
			return fmt.Errorf("sqlite: reading: %w", err)
		}
		return f(r)
	})
}

// fence is the last entry of the log that a snapshot sees.
type fence int64

func (f fence) Includes(tx *feed.Tx) bool { return tx.ID <= uint64(f) }

type snapshot struct {
	r     *feedReader // nil after the end of the snapshot
	fence fence
}

// Read implements [feed.Database].
func (d *Database) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	return d.borrow(ctx, func(r *feedReader) error {
		defer r.rollback()
		// The read's state ends with a transaction. The follower must end a delivery there too.
		at, err := d.begin(ctx, r, false, func(s state) { d.markLocked(s.last) })
		if err != nil {
			return fmt.Errorf("sqlite: reading: %w", err)
		}
		s := &snapshot{r, fence(at.last)}
		defer func() { s.r = nil }()
		return f(s)
	})
}

func (s *snapshot) Fence() feed.Fence { return s.fence }

func (s *snapshot) Select(ctx context.Context, q feed.Select) (rows []row.Row, err error) {
	if err := s.Stream(ctx, q, rowstream.All(&rows)); err != nil {
		return nil, err
	}
	return rows, nil
}

// Stream implements [rowstream.Snapshot].
func (s *snapshot) Stream(ctx context.Context, q feed.Select, to rowstream.Sink) error {
	if s.r == nil {
		return errors.New("sqlite: the snapshot has ended")
	}
	// The context of Read stays in force too.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	outer := s.r.GetInterrupt()
	defer context.AfterFunc(outer, cancel)()
	defer s.r.SetInterrupt(outer)
	s.r.SetInterrupt(ctx)

	err := s.query(q, to)
	switch {
	case err != nil && outer.Err() != nil:
		return outer.Err()
	case err != nil && ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return fmt.Errorf("sqlite: selecting from %s: %w", q.Table.Name, err)
	}
	return nil
}

func (s *snapshot) query(q feed.Select, to rowstream.Sink) error {
	stmt, err := s.r.statement(q.SQL)
	if errors.Is(err, sqlite3.ERROR) { // the table has other columns, or is gone
		return fmt.Errorf("%w: %w", feed.ErrAltered, err)
	} else if err != nil {
		return err
	}
	if n := stmt.ColumnCount(); n != len(q.Table.Columns) {
		return fmt.Errorf("%w: %d columns instead of %d", feed.ErrAltered, n, len(q.Table.Columns))
	}
	if err := stmt.bind(q.Args); err != nil {
		return err
	}
	return stmt.stream(to)
}
