// Package feedtest tests whether a [feed.Database] keeps the promises of package feed.
//
// The suite makes tables and changes them through a [Driver], both through the database under test
// and as another program would. It compares what the feed delivers with what was done.
package feedtest

import (
	"context"
	"fmt"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// Driver is an empty database and the means to change it. Its methods may be called from any
// goroutine.
type Driver interface {
	Database() feed.Database
	// Create makes a table with the columns given.
	Create(t *testing.T, name string, columns []Column) row.Name
	// Begin begins a transaction, and waits until it may. If other is true, the transaction is that
	// of another program.
	Begin(ctx context.Context, other bool) (Tx, error)
	// Types returns columns of all types of the database, each with values to store.
	Types() []Typed
}

// Column is a column of a table of the suite.
type Column struct {
	Name string
	Key  bool   // the column is part of the primary key
	Type string // in SQL; empty means a 64-bit integer
}

// Typed is a type with some of its values.
type Typed struct {
	Type   string
	Values []row.Value
}

// Tx is a transaction. Where a method takes a key, it is given as a row, of which only the key's
// cells matter.
type Tx interface {
	Insert(t *row.Table, r row.Row) error
	Update(t *row.Table, key, r row.Row) error
	Delete(t *row.Table, key row.Row) error
	// Clear empties a table, with TRUNCATE if the database has it.
	Clear(t *row.Table) error
	Savepoint(name string) error
	RollbackTo(name string) error
	// Commit and Rollback end the transaction, also if they fail.
	Commit() error
	Rollback() error
}

// Loser is a [Driver] that can break its feed in a way that the feed must report.
type Loser interface{ Lose(t *testing.T) }

// Run runs the suite. open makes a driver, which is closed by t.Cleanup.
func Run(t *testing.T, open func(t *testing.T) Driver) {
	for _, tc := range []struct {
		name string
		test func(*testing.T, *bench)
	}{
		// Shows S22.
		{"reset comes first", resetFirst},
		// Shows S22.
		{"tables", tables},
		// Shows S22.
		{"other programs are seen", others},
		// Shows S14.
		{"a transaction comes whole, in order", whole},
		// Shows S14.
		{"positions", positions},
		// Shows S14.
		{"a snapshot is one state", oneState},
		// Shows S14.
		{"the sink can read what it was told", readInSink},
		// Shows S14 and R30.
		{"reads and transactions together are exact", exact},
		// Shows R45.
		{"savepoints and rollbacks", rolledBack},
		// Shows R15.
		{"changes of the key", keyChange},
		// Shows R16.
		{"clearing a table", clearing},
		// Shows S26 and R21.
		{"names", names},
		// Shows S26 and R26.
		{"values", values},
		// Shows R04 and R43.
		{"a slow sink", slowSink},
		// Shows S51 and L08.
		{"a probe", probe},
		// Shows R06.
		{"loss", loss},
		{"Run ends and begins again", again},
		{"ended context", endedContext},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			d := open(t)
			tc.test(t, &bench{t: t, d: d, db: d.Database()})
		})
	}
}

// bench is a driver with shorter methods.
type bench struct {
	t  *testing.T
	d  Driver
	db feed.Database
}

var two = []Column{{Name: "id", Key: true}, {Name: "n"}}

func (b *bench) table(name string, columns []Column) *row.Table {
	b.t.Helper()
	t, err := b.db.Table(b.t.Context(), b.d.Create(b.t, name, columns))
	if err != nil {
		b.t.Fatal(err)
	}
	return t
}

// commit runs f in a transaction.
func (b *bench) commit(other bool, f func(tx Tx) error) {
	b.t.Helper()
	tx, err := b.d.Begin(b.t.Context(), other)
	if err != nil {
		b.t.Fatal(err)
	}
	if err := f(tx); err != nil {
		b.t.Error(tx.Rollback())
		b.t.Fatal(err)
	}
	if err := tx.Commit(); err != nil {
		b.t.Fatal(err)
	}
}

func (b *bench) insert(other bool, t *row.Table, rows ...row.Row) {
	b.t.Helper()
	b.commit(other, func(tx Tx) error {
		for _, r := range rows {
			if err := tx.Insert(t, r); err != nil {
				return err
			}
		}
		return nil
	})
}

// all reads a table.
func all(ctx context.Context, s feed.Snapshot, t *row.Table) ([]row.Row, error) {
	sql := ""
	for i, c := range t.Columns {
		if i > 0 {
			sql += ", "
		}
		sql += Quote(c.Name)
	}
	return s.Select(ctx, feed.Select{Table: t, SQL: "SELECT " + sql + " FROM " + Quote(t.Schema) + "." + Quote(t.Table)})
}

// Quote makes an identifier of SQL.
func Quote(name string) string {
	out := `"`
	for _, r := range name {
		if r == '"' {
			out += `"`
		}
		out += string(r)
	}
	return out + `"`
}

// ints makes a row of integers.
func ints(values ...int64) row.Row {
	var r row.Row
	for _, v := range values {
		r = append(r, row.IntValue(v))
	}
	return r
}

// state is the rows of tables by key, as a reader of the feed keeps them.
type state map[*row.Table]map[row.Value]row.Row

func (s state) load(t *row.Table, rows []row.Row) {
	s[t] = map[row.Value]row.Row{}
	for _, r := range rows {
		s[t][t.KeyOf(r)] = r
	}
}

// apply applies a transaction, every change of which must fit.
func (s state) apply(tx *feed.Tx) error {
	for i, c := range tx.Changes {
		if err := s.change(c); err != nil {
			return fmt.Errorf("change %d of the transaction at %s: %w", i, tx.Position, err)
		}
	}
	return nil
}

func (s state) change(c feed.Change) error {
	rows := s[c.Table]
	if rows == nil {
		return fmt.Errorf("%s of the unknown table %s (%p)", c.Op, c.Table.Name, c.Table)
	}
	switch c.Op {
	case feed.Insert:
		if c.Old != nil || rows[c.Table.KeyOf(c.New)] != nil {
			return fmt.Errorf("insert of %v, which is there", c.New)
		}
		rows[c.Table.KeyOf(c.New)] = c.New
	case feed.Update:
		key := c.Table.KeyOf(c.New)
		if key != c.Table.KeyOf(c.Old) {
			return fmt.Errorf("update from %v to %v changes the key", c.Old, c.New)
		}
		if !known(c.Old, rows[key]) {
			return fmt.Errorf("update from %v to %v, it is %v", c.Old, c.New, rows[key])
		}
		rows[key] = c.New
	case feed.Delete:
		key := c.Table.KeyOf(c.Old)
		if c.New != nil || !known(c.Old, rows[key]) {
			return fmt.Errorf("delete of %v, it is %v", c.Old, rows[key])
		}
		delete(rows, key)
	case feed.Truncate:
		if c.Old != nil || c.New != nil {
			return fmt.Errorf("truncate with rows")
		}
		clear(rows)
	default:
		return fmt.Errorf("%s", c.Op)
	}
	return nil
}

// known reports whether the known cells of a row from the feed are right.
func known(said, is row.Row) bool {
	if len(said) != len(is) {
		return false
	}
	for i, v := range said {
		if v != is[i] && v.Kind() != row.Absent {
			return false
		}
	}
	return true
}

func (s state) equal(o state) error {
	for t, rows := range s {
		if len(rows) != len(o[t]) {
			return fmt.Errorf("%s has %d rows, want %d", t.Name, len(rows), len(o[t]))
		}
		for key, r := range rows {
			if want := o[t][key]; !known(r, want) {
				return fmt.Errorf("%s has %v, want %v", t.Name, r, want)
			}
		}
	}
	return nil
}
