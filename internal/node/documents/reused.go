package documents

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/sqlitelog"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
	"github.com/tidewire/tidewire/live/write"
	"github.com/tidewire/tidewire/stream"
)

// leftovers implements [rowguard.DatabaseKeeper]. Edits outlive their row only on SQLite, where
// foreign keys may be off. Its table is created when that first happens.
type leftovers struct{ service *Service }

const (
	createLeftovers = `CREATE TABLE IF NOT EXISTS _tidewire_leftovers (
	document TEXT NOT NULL PRIMARY KEY, version INTEGER NOT NULL, at INTEGER NOT NULL, record TEXT NOT NULL)`
	saveLeftover = `INSERT INTO _tidewire_leftovers VALUES (?1, ?2 + 1, ?3, ?4)
	ON CONFLICT (document) DO UPDATE SET version = ?2 + 1, at = ?3, record = ?4 WHERE version = ?2`
)

// rowEdits are the edits of all documents of one row in one table.
type rowEdits struct {
	*layout
	key []row.Value
}

func (e *rowEdits) keyColumns() []string { return e.identity[:len(e.key)] }

// id does not depend on the pattern, which can change while the edits stay.
func (e *rowEdits) id() string {
	id := fmt.Appendf(nil, "%q %q", e.Updates.Table, e.keyColumns())
	for i, value := range e.key {
		id = row.AppendJSON(append(id, ' '), e.Entity.Columns[e.Entity.Key[i]].Type, value)
	}
	return string(id)
}

// editsAt returns nil if no edits can be left at a place.
func (k leftovers) editsAt(ctx context.Context, at rowguard.Place) (*rowEdits, error) {
	s := k.service
	all := s.declarations()
	i := slices.IndexFunc(all, func(d *declaration) bool { return d.pattern == at.Pattern })
	if i < 0 || s.cfg.Database.Engine() != row.SQLite {
		return nil, nil
	}
	l, err := s.layoutOf(ctx, all[i])
	if err != nil {
		return nil, err
	}
	key, err := s.cfg.Engine.KeyValues(ctx, all[i].Row.Entity, at.Key)
	if err != nil {
		return nil, err
	}
	return &rowEdits{l, key}, nil
}

func (k leftovers) find(ctx context.Context, at rowguard.Place) (rowguard.Retained, error) {
	e, err := k.editsAt(ctx, at)
	if e == nil {
		return rowguard.Retained{}, err
	}
	found, err := k.service.read(ctx, e.selectAny(e.Updates.Name, e.keyColumns(), e.key))
	return rowguard.Retained{Exists: len(found) > 0}, err
}

func (k leftovers) Age(ctx context.Context, at rowguard.Place) (age sqlitelog.Age, _ error) {
	e, err := k.editsAt(ctx, at)
	if e == nil {
		return sqlitelog.Unknown, err
	}
	children := sqlitelog.Children{Table: e.Updates, Columns: e.keyColumns(), Parent: e.Entity, Key: e.key}
	err = k.service.cfg.Database.Read(ctx, func(s feed.Snapshot) (err error) {
		age, err = children.Age(ctx, s)
		return err
	})
	return age, err
}

func (k leftovers) Load(ctx context.Context, at rowguard.Place) (stream.Entry, error) {
	e, err := k.editsAt(ctx, at)
	if e == nil {
		return stream.Entry{}, err
	}
	exists := e.statement("SELECT 1 FROM sqlite_schema WHERE name = '_tidewire_leftovers'")
	tables, err := k.service.read(ctx, e.selection(exists, e.computed("found", row.Int)))
	if len(tables) == 0 {
		return stream.Entry{}, err
	}
	q := e.statement("SELECT version, at, record FROM _tidewire_leftovers WHERE document = ")
	q.argument(e.id())
	found, err := k.service.read(ctx, e.selection(q, e.computed("version", row.Int), e.computed("at", row.Int), e.computed("record", row.Text)))
	if len(found) == 0 {
		return stream.Entry{}, err
	}
	r := found[0]
	return stream.Entry{Offset: uint64(r[0].Int()), Time: time.UnixMicro(r[1].Int()), Data: []byte(r[2].Text())}, nil
}

func (k leftovers) Save(ctx context.Context, at rowguard.Place, offset uint64, record []byte) error {
	e, err := k.editsAt(ctx, at)
	if e == nil {
		return err
	}
	return k.service.transact(ctx, func(tx write.Tx) error {
		if _, err := tx.Run(ctx, createLeftovers, nil); err != nil {
			return err
		}
		saved, err := tx.Run(ctx, saveLeftover, []any{e.id(), int64(offset), time.Now().UnixMicro(), string(record)})
		if err == nil && saved == 0 {
			return stream.ErrMoved
		}
		return err
	})
}

func (k leftovers) Delete(ctx context.Context, at rowguard.Place, offset uint64) error {
	e, err := k.editsAt(ctx, at)
	if e == nil {
		return err
	}
	return k.service.transact(ctx, func(tx write.Tx) error {
		_, err := tx.Run(ctx, "DELETE FROM _tidewire_leftovers WHERE document = ?1 AND version = ?2", []any{e.id(), int64(offset)})
		return err
	})
}

// checkRetained is [rowguard.Hold.CheckRetained] for the document's own name.
func (hs holds) checkRetained(ctx context.Context, name string) (generation int64, err error) {
	if len(hs) == 0 {
		return 0, nil
	}
	return hs[0].CheckRetained(ctx, name)
}
