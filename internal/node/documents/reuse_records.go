package documents

import (
	"context"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlitelog"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
	"github.com/tidewire/tidewire/internal/node/keyreuse/owntable"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/stream"
)

// leftovers implements [keyreuse.DatabaseKeeper]. Edits outlive their row where foreign keys are
// off, which on PostgreSQL takes a DROP TABLE.
type leftovers struct{ service *Service }

const recordColumns = "document text NOT NULL PRIMARY KEY, version bigint NOT NULL, at bigint NOT NULL, record text NOT NULL"

// binaryRecordColumns are for MySQL, whose collations would take two documents for one.
const binaryRecordColumns = `document varbinary(3072) PRIMARY KEY, version bigint NOT NULL,
	at bigint NOT NULL, record mediumblob NOT NULL`

func (k leftovers) onSQLite() bool { return k.service.cfg.Database.Engine() == row.SQLite }

func (k leftovers) table() owntable.Table {
	if k.onSQLite() {
		return owntable.For(k.service.cfg.Database, "leftovers")
	}
	return owntable.For(k.service.cfg.Database, "generations")
}

// rowEdits are the edits of all documents of one row in one table.
type rowEdits struct {
	*layout
	key []row.Value
}

func (e *rowEdits) keyColumns() []string { return e.identity[:len(e.key)] }

// id does not depend on the pattern, which can change while the edits stay.
func (e *rowEdits) id() string {
	id := fmt.Appendf(nil, "%q %q", e.Updates.Table, e.keyColumns())
	if e.Updates.Engine != row.SQLite {
		id = fmt.Appendf(id, " %q", e.Updates.Schema)
	}
	for i, value := range e.key {
		id = row.AppendJSON(append(id, ' '), e.Entity.Columns[e.Entity.Key[i]].Type, value)
	}
	return string(id)
}

// declarationOf returns nil if a reload has removed the pattern.
func (k leftovers) declarationOf(pattern string) *declaration {
	for _, d := range k.service.declarations() {
		if d.pattern == pattern {
			return d
		}
	}
	return nil
}

// editsAt returns nil if a reload has removed the pattern.
func (k leftovers) editsAt(ctx context.Context, at keyreuse.Place) (*rowEdits, error) {
	s, d := k.service, k.declarationOf(at.Pattern)
	if d == nil {
		return nil, nil
	}
	l, err := s.layoutOf(ctx, d)
	if err != nil {
		return nil, err
	}
	key, err := s.cfg.Engine.KeyValues(ctx, d.Row.Entity, at.Key)
	if err != nil {
		return nil, err
	}
	return &rowEdits{l, key}, nil
}

func (k leftovers) find(ctx context.Context, at keyreuse.Place) (keyreuse.Retained, error) {
	e, err := k.editsAt(ctx, at)
	if e == nil {
		return keyreuse.Retained{}, err
	}
	edits, rows := k.service.tables.truncatedAt(e.Updates), k.service.tables.truncatedAt(e.Entity)
	if e.Updates.Engine == row.MySQL && rows != "" && edits >= rows { // They were emptied together.
		return keyreuse.Retained{}, nil
	}
	found, err := k.service.read(ctx, e.selectOutlived())
	return keyreuse.Retained{Exists: len(found) > 0, MayBeRestored: edits != ""}, err
}

// selectOutlived selects one of the edits that may be those of an earlier row. On PostgreSQL, such
// edits are older than the row's table.
func (e *rowEdits) selectOutlived() feed.Select {
	q := e.selectAny(e.Updates.Name, e.compared[:len(e.key)], e.key)
	if e.Updates.Engine == row.PostgreSQL {
		table := sqltext.Literal(sqltext.QuoteTable(e.Entity.Name))
		q.SQL = strings.TrimSuffix(q.SQL, " LIMIT 1") + ` AND age(xmin) >
			(SELECT age(t.xmin) FROM pg_type t WHERE typrelid = to_regclass(` + table + ")) LIMIT 1"
	}
	return q
}

func (k leftovers) Age(ctx context.Context, at keyreuse.Place) (age sqlitelog.Age, _ error) {
	e, err := k.editsAt(ctx, at)
	if e == nil || !k.onSQLite() {
		return sqlitelog.Unknown, err
	}
	children := sqlitelog.Children{Table: e.Updates, Operands: e.ReferenceOperands(), Parent: e.Entity, Key: e.key}
	err = k.service.cfg.Database.Read(ctx, func(s feed.Snapshot) (err error) {
		age, err = children.Age(ctx, s)
		return err
	})
	return age, err
}

func (k leftovers) Load(ctx context.Context, places ...keyreuse.Place) ([]stream.Entry, error) {
	entries := make([]stream.Entry, len(places))
	var ids []any
	var placeholders []string
	for _, at := range places {
		e, err := k.editsAt(ctx, at)
		if e == nil {
			return entries, err
		}
		ids = append(ids, e.id())
	}
	// The length of the list is a power of two, so that only a few statements are prepared.
	padded := slices.Clone(ids)
	for bits.OnesCount(uint(len(padded))) > 1 {
		padded = append(padded, "")
	}
	for i := range padded {
		placeholders = append(placeholders, fmt.Sprint("$", i+1))
	}
	found, err := k.selectRecords(ctx, "document IN ("+strings.Join(placeholders, ", ")+")", padded...)
	byID := map[any]stream.Entry{}
	for _, r := range found {
		byID[r[0].Text()] = entryOf(r)
	}
	for i, id := range ids {
		entries[i] = byID[id]
	}
	return entries, err
}

func (k leftovers) selectRecords(ctx context.Context, condition string, args ...any) ([]row.Row, error) {
	sql := "SELECT document, version, at, record FROM " + k.table().Name + " WHERE " + condition
	return k.table().Read(ctx, []row.Kind{row.Text, row.Int, row.Int, row.Text}, sql, args...)
}

func entryOf(r row.Row) stream.Entry {
	return stream.Entry{Offset: uint64(r[1].Int()), Time: time.UnixMicro(r[2].Int()), Data: []byte(r[3].Text())}
}

func (k leftovers) Each(ctx context.Context, visit func(stream.Entry)) error {
	for after := ""; ; {
		page, err := k.selectRecords(ctx, "document > $1 ORDER BY document LIMIT 256", after)
		if len(page) == 0 {
			return err
		}
		for _, r := range page {
			visit(entryOf(r))
			after = r[0].Text()
		}
	}
}

func (k leftovers) EachKey(ctx context.Context, pattern string, visit func(*row.Table, row.Row)) error {
	d := k.declarationOf(pattern)
	if d == nil {
		return nil
	}
	l, err := k.service.layoutOf(ctx, d)
	if err != nil {
		return err
	}
	var after row.Row
	for {
		keys := l.selectKeys(after)
		page, err := k.service.read(ctx, keys)
		if len(page) == 0 {
			return err
		}
		for _, key := range page {
			visit(keys.Table, key)
			after = key
		}
	}
}

func (k leftovers) Save(ctx context.Context, at keyreuse.Place, offset uint64, record []byte) error {
	e, err := k.editsAt(ctx, at)
	if e == nil {
		return err
	}
	table := k.table()
	upsert := "INSERT INTO " + table.Name + ` AS kept VALUES ($1, $2, $3, $4)
		ON CONFLICT (document) DO UPDATE SET version = excluded.version, at = excluded.at, record = excluded.record
		WHERE kept.version + 1 = excluded.version`
	columns := recordColumns
	if e.Updates.Engine == row.MySQL {
		columns = binaryRecordColumns
		upsert = "UPDATE " + table.Name + ` SET version = $2, at = $3, record = $4
			WHERE document = $1 AND version + 1 = $2`
		if offset == 0 {
			upsert = "INSERT IGNORE INTO " + table.Name + " VALUES ($1, $2, $3, $4)"
		}
	}
	saved, err := table.Write(ctx, columns, upsert, e.id(), fmt.Sprint(offset+1), fmt.Sprint(time.Now().UnixMicro()), string(record))
	if err == nil && saved == 0 {
		return stream.ErrMoved
	}
	return err
}

func (k leftovers) Delete(ctx context.Context, at keyreuse.Place, offset uint64) error {
	e, err := k.editsAt(ctx, at)
	if e == nil {
		return err
	}
	return k.service.transact(ctx, func(tx write.Tx) error {
		_, err := tx.Run(ctx, "DELETE FROM "+k.table().Name+" WHERE document = $1 AND version = $2", []any{e.id(), fmt.Sprint(offset)})
		return err
	})
}

// checkRetained is [keyreuse.Ledger.CheckRetained] for the document's own name.
func (s *Service) checkRetained(ctx context.Context, hs holds, name string) (keyreuse.Generation, error) {
	if len(hs) == 0 {
		return keyreuse.Generation{}, nil
	}
	return s.Rows.Ledger.CheckRetained(ctx, hs[0], name)
}
