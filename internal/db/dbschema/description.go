// Package dbschema keeps what the catalog of a database has answered, so that compilers do not ask
// it again. It works with any [feed.Database].
//
// # Freshness
//
// A [Description] never answers with a schema from before it was made. One of [Begin] reads each
// fact itself. One of a [Cache] first reads the version of the schema, and then shares the facts
// that were read under that version. Errors are not kept.
//
// Describing a table also adds it to the change feed, which the version does not cover. Whoever
// relies on that uses [Begin] or [In].
package dbschema

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/turn"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// Description answers the questions of one piece of work, such as a compilation. It is safe for
// concurrent use, and callers must not change its answers.
type Description struct {
	db    feed.Database
	facts atomic.Pointer[facts]
	// If facts is nil, the first question takes those of a version that cache has read after since.
	cache *Cache
	since time.Time
}

// facts are the answers of the catalog.
type facts struct {
	expected []row.Name // the tables that [OfTable] reads together
	answers  sync.Map   // question to *answer
}

// question has a topic, which decides the type of the answer.
type question struct {
	topic   string
	subject any
}

type answer struct {
	reading turn.Turn
	value   atomic.Pointer[any]
}

// factsKey is the context key of the facts of one database.
type factsKey struct{ db feed.Database }

// keyOf returns the same key for a database and its wrappers.
func keyOf(db feed.Database) factsKey {
	if wrapper, wraps := db.(interface{ Unwrap() feed.Database }); wraps {
		return keyOf(wrapper.Unwrap())
	}
	if !reflect.ValueOf(db).Comparable() {
		return factsKey{}
	}
	return factsKey{db}
}

// Begin returns a context with a new description, in which questions about some tables are
// expected. The description is never refreshed, so the context is for one round of work.
func Begin(ctx context.Context, db feed.Database, expected []row.Name) context.Context {
	return context.WithValue(ctx, keyOf(db), &facts{expected: slices.Clone(expected)})
}

// Prefetch is [Begin], after the database has described the tables together if it can.
func Prefetch(ctx context.Context, db feed.Database, tables []row.Name) context.Context {
	return Begin(feed.Prefetch(ctx, db, tables), db, tables)
}

// In returns the description that a context has of a database, or else a new one.
func In(ctx context.Context, db feed.Database) *Description {
	return (*Cache)(nil).Describe(ctx, db, time.Time{})
}

func (d *Description) known(ctx context.Context) *facts {
	if d.facts.Load() == nil {
		d.facts.CompareAndSwap(nil, d.cache.readAfter(ctx, d.db, d.since).facts)
	}
	return d.facts.Load()
}

// HasCatalog reports whether the statements of its dialect can read a database's schema. A database
// may name an engine without running SQL, as [feed.Memory] does. Where adapters analyze statements,
// that tells the two apart. db may be nil.
func HasCatalog(db feed.Database) bool {
	if _, analyzes := feed.As[sqlinfo.Analyzer](db); analyzes {
		return true
	}
	return db != nil && sqldialect.Check(db.Engine()) == nil && sqldialect.Of(db.Engine()).OnlyPortableSyntax
}

// Table is [feed.Database.Table].
func (d *Description) Table(ctx context.Context, name row.Name) (*row.Table, error) {
	return Once(ctx, d, "table", name, func() (*row.Table, error) { return d.db.Table(ctx, name) })
}

// ForeignKeys returns those that a table declares. The feed need not cover the table.
func (d *Description) ForeignKeys(ctx context.Context, table row.Name) ([]sqlinfo.ForeignKey, error) {
	keys, err := OfTable(ctx, d, "foreign keys", table, func(tables []row.Name) (map[row.Name][]sqlinfo.ForeignKey, error) {
		return sqldialect.Of(d.db.Engine()).ForeignKeys(ctx, sqldialect.Latest{DB: d.db}, tables)
	})
	if err != nil {
		return nil, fmt.Errorf("foreign keys of %s: %w", table, err)
	}
	return keys, nil
}

// Once returns the first successful result of read for a topic and a subject. Concurrent callers
// wait for one read.
func Once[S comparable, A any](ctx context.Context, d *Description, topic string, subject S, read func() (A, error)) (result A, err error) {
	entry, _ := d.known(ctx).answers.LoadOrStore(question{topic, subject}, &answer{})
	a := entry.(*answer)
	err = a.reading.Do(ctx, func() error {
		if a.value.Load() != nil {
			return nil
		}
		value, err := read()
		if err == nil {
			a.value.CompareAndSwap(nil, new(any(value)))
		}
		return err
	})
	if err != nil {
		return result, err
	}
	return (*a.value.Load()).(A), nil
}

// OfTable is [Once] for a fact that can be read of many tables together. The first call reads it of
// all expected tables. A table that read leaves out has the zero value.
func OfTable[A any](ctx context.Context, d *Description, topic string, table row.Name, read func([]row.Name) (map[row.Name]A, error)) (A, error) {
	tables, subject := []row.Name{table}, any(table)
	if expected := d.known(ctx).expected; slices.Contains(expected, table) {
		tables, subject = expected, nil
	}
	all, err := Once(ctx, d, topic, subject, func() (map[row.Name]A, error) { return read(tables) })
	return all[table], err
}
