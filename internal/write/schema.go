package write

import (
	"context"
	"errors"
	"time"

	"github.com/tidewire/tidewire/internal/base/timing"
	"github.com/tidewire/tidewire/internal/db/dbschema"
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/mutation"
)

// schemaCache returns that of the engine, or nil if the catalog is no engine's.
func (w *Write) schemaCache(ctx context.Context) *dbschema.Cache {
	if w.catalog == nil {
		return nil
	}
	return w.catalog(ctx).SchemaCache
}

// schemaVersion returns a text that changes at most maxAge after any migration.
func (w *Write) schemaVersion(ctx context.Context, maxAge *timing.Deadline) string {
	return w.schemaCache(ctx).Version(ctx, w.db, maxAge.Duration())
}

// presentSchema returns a description that has all earlier migrations.
func (w *Write) presentSchema(ctx context.Context) *dbschema.Description {
	return w.schemaCache(ctx).Describe(ctx, w.db, time.Now())
}

// withDescription returns a catalog that answers from a description. A failed read is an outage, so
// that clients retry their write.
func withDescription(ctx context.Context, c query.Catalog, described *dbschema.Description) query.Catalog {
	c.Table = func(name row.Name) (*row.Table, error) {
		t, err := described.Table(ctx, name)
		return t, catalogError(ctx, err)
	}
	if c.ForeignKeys != nil {
		c.ForeignKeys = func(name row.Name) ([]sqlinfo.ForeignKey, error) {
			keys, err := described.ForeignKeys(ctx, name)
			return keys, catalogError(ctx, err)
		}
	}
	return c
}

func (w *Write) dialect() *sqldialect.Dialect { return sqldialect.Of(w.db.Engine()) }

func (p *plan) dialect() *sqldialect.Dialect { return sqldialect.Of(p.table.Engine) }

func isDynamic(t row.Type) bool { return sqldialect.Of(t.Engine).DynamicTypes }

// schemaQuery returns the query for a fingerprint of the table's definition and triggers.
func (p *plan) schemaQuery() feed.Select {
	parts := sqldialect.FingerprintParts{Indexes: p.finder().hasUniqueKey()}
	for _, s := range p.sets {
		parts.Written = append(parts.Written, s.column)
	}
	return p.dialect().Fingerprint(p.table, parts)
}

// schemaAssertion is the query of the fingerprint as a PostgreSQL statement that fails unless the
// fingerprint is the plan's. The database then skips the rest of the batch, and logs the text.
func (p *plan) schemaAssertion() sqltx.Statement {
	return sqltx.Statement{Exec: true, Select: feed.Select{
		Table: p.fingerprint.Table,
		SQL: "SELECT (CASE (" + p.fingerprint.SQL + ") WHEN $2 THEN '1' " +
			"ELSE 'the table was altered, so Tidewire repeats this write' END)::int",
		Args: []any{p.fingerprint.Args[0], p.schema},
	}}
}

// catalogError marks a failure to read the catalog as an outage, so that clients keep the write.
func catalogError(ctx context.Context, err error) error {
	if err == nil || ctx.Err() != nil || errors.Is(err, feed.ErrNoTable) || errors.Is(err, feed.ErrTableUnfit) ||
		errors.Is(err, feed.ErrStatement) {
		return err
	}
	return mutation.Unavailable(err)
}
