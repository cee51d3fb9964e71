package mysql

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// This file follows a table without a key, such as team_user (team_id, user_id).
//
// The whole row serves as the key, which is right for every row that has no equal. So for each
// change, the decoder counts the equal rows that the table had before it. If it inserts the first
// or deletes the last, it is delivered. Otherwise the table is invalidated, and read again.

// maxCountingTime bounds how long one transaction holds up the feed with such counts.
const maxCountingTime = 200 * time.Millisecond

// useWholeRowAsKey completes the description of a table without a key.
func (t *table) useWholeRowAsKey() error {
	if !slices.ContainsFunc(t.Columns, findsRows) {
		return unfit("%s has no primary key; add one", t.Name.Table)
	}
	t.Keyless = true
	for i := range t.Columns {
		t.Key = append(t.Key, i)
	}
	return nil
}

// findsRows reports whether a value of the column is sure to equal itself in a statement.
func findsRows(c row.Column) bool {
	return slices.Contains([]row.Kind{row.Int, row.Text, row.Bytes, row.UUID}, c.Type.Kind)
}

// selectEqual reads the rows of a table without a key that equal some others, and perhaps more.
func selectEqual(t *row.Table, rows []row.Row) feed.Select {
	var alternatives []string
	var args []any
	for _, r := range repeatedToPowerOfFour(rows) {
		var tests []string
		for i, c := range t.Columns {
			if findsRows(c) {
				args = append(args, sqldialect.Arg(row.MySQL, r[i]))
				tests = append(tests, sqltext.Quote(c.Name)+" <=> $"+strconv.Itoa(len(args)))
			}
		}
		alternatives = append(alternatives, strings.Join(tests, " AND "))
	}
	sql := selectAllSQL(t) + " WHERE " + strings.Join(alternatives, " OR ")
	return feed.Select{Table: t, SQL: sql, Args: args}
}

// checkHasNoEqual returns an error unless a change inserts the first of equal rows, or deletes the
// last.
func (tx *transaction) checkHasNoEqual(t *table, change feed.Change) error {
	if tx.countingTime > maxCountingTime {
		return errTooManyChildren
	}
	began := time.Now()
	defer func() { tx.countingTime += time.Since(began) }()
	return tx.cascades.ask(tx, func(ctx context.Context, p *past) error {
		count, err := p.countEqual(ctx, t, changedRow(change))
		if err != nil {
			return err
		}
		if change.Op == feed.Insert && count > 0 || change.Op != feed.Insert && count != 1 {
			return fmt.Errorf("%d of its rows were equal to a changed one", count)
		}
		return nil
	})
}

// countEqual returns the number of rows that equal one, after [past.overlay]. A row that has
// changed has no equal, or the table would be invalid.
func (p *past) countEqual(ctx context.Context, t *table, wanted row.Row) (count int, _ error) {
	if !p.knows(t) {
		return 0, errNoPast
	}
	key := t.KeyOf(wanted)
	if latest, hasChanged := p.latest[t.Table][key]; hasChanged && latest == nil {
		return 0, nil
	} else if hasChanged {
		return 1, nil
	}
	found, err := p.read(ctx, selectEqual(t.Table, []row.Row{wanted}))
	for _, r := range found {
		if t.KeyOf(r) == key {
			count++
		}
	}
	return count, err
}

// needsPast reports whether the decoder has to look up former rows.
func (set *tableSet) needsPast() bool {
	for _, t := range set.byName {
		if t.Keyless {
			return true
		}
	}
	return len(set.children) > 0
}
