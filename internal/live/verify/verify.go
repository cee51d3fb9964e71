// Package verify finds revocations that the change feed has yet to deliver. It reads only the rows
// on which access depends, and compares them with those in memory.
//
// Memory is behind the database, so a difference is no fault. It only says that a result cannot
// wait for the feed. Differences that can only give access are ignored.
package verify

import (
	"context"
	"slices"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live/batch"
	"github.com/tidewire/tidewire/internal/query"
)

// maxKeys bounds the keys in one statement.
const maxKeys = 500

// Batch is the facts that one snapshot verifies. The zero value is empty.
type Batch struct {
	// Suspects are the owners of the facts that no longer hold, or that cannot be verified. One may
	// be there several times.
	Suspects []any
	// Statements and Rows count what was read.
	Statements, Rows int

	rows   map[reading]map[row.Value][]heldRow // by key
	denied map[*query.Query][]denyList
}

// reading is the rows of one query that are compared in one way.
type reading struct {
	q *query.Query
	// grants means that the rows give access to others. Otherwise they are shown.
	grants bool
}

type heldRow struct {
	owner any
	row   row.Row
}

type denyList struct {
	owner any
	bound *query.Bound
	keys  map[row.Value]bool
}

// Shown adds a row of q that a rule has allowed by the columns of the query's filter. Its deletion
// is no revocation.
func (b *Batch) Shown(owner any, q *query.Query, r row.Row) { b.add(reading{q: q}, heldRow{owner, r}) }

// Granting adds a row of q that a rule has read to allow others.
func (b *Batch) Granting(owner any, q *query.Query, r row.Row) {
	b.add(reading{q: q, grants: true}, heldRow{owner, r})
}

// Exhaustive adds that a query selects no other rows than these, as a rule with NOT EXISTS assumes.
func (b *Batch) Exhaustive(owner any, bound *query.Bound, rows []row.Row) {
	list := denyList{owner: owner, bound: bound, keys: map[row.Value]bool{}}
	for _, r := range rows {
		list.keys[bound.Query.Table.KeyOf(r)] = true
	}
	if b.denied == nil {
		b.denied = map[*query.Query][]denyList{}
	}
	b.denied[bound.Query] = append(b.denied[bound.Query], list)
}

// CanHideItself reports whether an update can change what the filter of a query reads of a row.
func CanHideItself(q *query.Query) bool {
	for i := range q.Table.Columns {
		if q.Filter.Has(i) && !slices.Contains(q.Table.Key, i) {
			return true
		}
	}
	return false
}

func (b *Batch) add(how reading, held heldRow) {
	if b.rows == nil {
		b.rows = map[reading]map[row.Value][]heldRow{}
	}
	if b.rows[how] == nil {
		b.rows[how] = map[row.Value][]heldRow{}
	}
	key := how.q.Table.KeyOf(held.row)
	b.rows[how][key] = append(b.rows[how][key], held)
}

// Empty reports whether there is nothing to read.
func (b *Batch) Empty() bool { return len(b.rows)+len(b.denied) == 0 }

// Load verifies the facts, and forgets those that it has verified.
func (b *Batch) Load(ctx context.Context, s feed.Snapshot) error {
	for how, byKey := range b.rows {
		if err := b.loadRows(ctx, s, how, byKey); err != nil {
			return err
		}
		delete(b.rows, how)
	}
	for q, lists := range b.denied {
		if err := b.loadDenyLists(ctx, s, lists); err != nil {
			return err
		}
		delete(b.denied, q)
	}
	return nil
}

// GiveUp suspects the owners of all facts that a failed [Batch.Load] has left.
func (b *Batch) GiveUp() {
	for _, byKey := range b.rows {
		for _, holders := range byKey {
			for _, held := range holders {
				b.Suspects = append(b.Suspects, held.owner)
			}
		}
	}
	for _, lists := range b.denied {
		for _, list := range lists {
			b.Suspects = append(b.Suspects, list.owner)
		}
	}
}

func (b *Batch) loadRows(ctx context.Context, s feed.Snapshot, how reading, byKey map[row.Value][]heldRow) error {
	table, compared := how.q.Table, how.q.Filter
	if how.grants {
		compared = how.q.Reads
	}
	var asked []row.Row
	for _, holders := range byKey {
		asked = append(asked, holders[0].row)
	}
	present := make(map[row.Value]row.Row, len(asked))
	for chunk := range slices.Chunk(asked, maxKeys) {
		sql, args := how.q.ByKeys(chunk, compared)
		rows, err := s.Select(ctx, feed.Select{Table: table, SQL: sql, Args: args})
		b.Statements++
		b.Rows += len(rows)
		if err != nil {
			return err
		}
		for _, r := range rows {
			present[table.KeyOf(r)] = r
		}
	}
	for key, holders := range byKey {
		now := present[key]
		for _, held := range holders {
			if now == nil && how.grants || now != nil && compared.Differs(held.row, now) {
				b.Suspects = append(b.Suspects, held.owner)
			}
		}
	}
	return nil
}

func (b *Batch) loadDenyLists(ctx context.Context, s feed.Snapshot, lists []denyList) error {
	table := lists[0].bound.Query.Table
	bounds := make([]*query.Bound, len(lists))
	for i, list := range lists {
		bounds[i] = list.bound
	}
	take := func(i int, r row.Row) error {
		b.Rows++
		if !lists[i].keys[table.KeyOf(r)] {
			b.Suspects = append(b.Suspects, lists[i].owner)
		}
		return nil
	}
	statements, err := batch.Select(ctx, s, table, bounds, sqlinfo.MaxWatchedRows+1, rowstream.Sink{Take: take})
	b.Statements += statements
	return err
}
