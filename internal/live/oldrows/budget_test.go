package oldrows_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live/oldrows"
)

func TestIndexesShareOneBudgetByRank(t *testing.T) {
	t.Parallel()
	const rowBytes, budgetRows = 55, 250 // A row takes that much if it has a bucket of its own.
	// Each table is asked for in turn. isWhole says whether its index has all rows in the end.
	type table struct {
		rows       int64
		isOptional bool
		isWhole    bool
	}
	for name, c := range map[string]struct {
		value  string
		tables []table
	}{
		"all fit":             {"a", []table{{100, false, true}, {100, true, true}}},
		"the largest evicts":  {"a", []table{{245, false, false}, {25, false, true}}},
		"optional ones yield": {"a", []table{{100, true, false}, {220, false, true}}},
		"optional ones wait":  {"a", []table{{220, false, true}, {100, true, false}}},
		"many large ones": {"a", []table{
			{300, false, false}, {300, false, false}, {300, false, false}, {300, false, false},
		}},
		"long optional values": {strings.Repeat("x", 1000), []table{{100, true, false}}},
		"long needed values":   {strings.Repeat("x", 1000), []table{{100, false, true}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			value := row.TextValue(c.value)
			f := &fixture{t: t, profile: sqlinfo.Profile{FullIdentity: fullIdentity}, scanning: func() {}}
			f.store = oldrows.New(oldrows.Options{
				Database: f, CatchUp: func(context.Context) error { return nil }, Timeout: time.Hour,
				TotalBytes: budgetRows * rowBytes, Logger: slog.New(slog.DiscardHandler),
			})
			go f.store.Run(t.Context())
			var described []*row.Table
			for i, asked := range c.tables {
				f.rows = map[int64]row.Value{}
				for id := range asked.rows {
					f.rows[id] = value
				}
				f.table = tableOf(row.Type{Kind: row.Text})
				f.table.Table = fmt.Sprint("t", i)
				described = append(described, f.table)
				ask := f.store.Need
				if asked.isOptional {
					ask = f.store.Prefer
				}
				ask(f.table, row.Mask{}.With(1))
				synctest.Wait()
			}

			// An update to the same value tells whether a row is known. The delete frees its room.
			total := 0
			for i, asked := range c.tables {
				f.table = described[i]
				known := 0
				for id := range asked.rows {
					if f.commit(feed.Update, id, value) == value {
						known++
					}
					f.commit(feed.Delete, id, absent)
				}
				if isWhole := known == int(asked.rows); isWhole != asked.isWhole {
					t.Errorf("%s: table %d has %d of %d rows", name, i, known, asked.rows)
				}
				total += known
			}
			if total > budgetRows*11/10 { // Rows that share a bucket take less.
				t.Errorf("%s: the indexes have %d rows, with room for %d", name, total, budgetRows)
			}
		})
	}
}
