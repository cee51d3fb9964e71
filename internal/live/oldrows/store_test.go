package oldrows_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/live/oldrows"
	"github.com/tidewire/tidewire/internal/testenv"
)

const fullIdentity = "ALTER TABLE t REPLICA IDENTITY FULL"

var absent = row.AbsentValue()

// fixture is a running store, and the database with the one table t (id, v) that it reads.
type fixture struct {
	feed.Database
	feed.Snapshot
	t     *testing.T
	store *oldrows.Store
	table *row.Table
	log   bytes.Buffer

	rows     map[int64]row.Value
	profile  sqlinfo.Profile
	scans    int
	scanErr  error
	scanning func() // runs between the snapshot and its rows
	lagging  func() // runs while the load waits for the feed
}

func withStore(t *testing.T, maxBytes int, test func(f *fixture)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, rows: map[int64]row.Value{}, profile: sqlinfo.Profile{FullIdentity: fullIdentity}, scanning: func() {}, lagging: func() {}}
		f.table = tableOf(row.Type{Kind: row.Text})
		catchUp := func(context.Context) error {
			f.lagging()
			return nil
		}
		f.store = oldrows.New(oldrows.Options{Database: f, CatchUp: catchUp, Timeout: time.Hour, MaxBytes: maxBytes, Logger: slog.New(slog.NewTextHandler(&f.log, nil))})
		go f.store.Run(t.Context())
		test(f)
	})
}

func tableOf(v row.Type) *row.Table {
	return &row.Table{Name: row.Name{Schema: "public", Table: "t"}, Key: []int{0}, Columns: []row.Column{{Name: "id", Type: row.Type{Kind: row.Int}}, {Name: "v", Type: v}}}
}

func (f *fixture) ProfileTable(context.Context, *row.Table) (*sqlinfo.Profile, error) {
	return &f.profile, nil
}

func (f *fixture) Read(_ context.Context, read func(feed.Snapshot) error) error { return read(f) }

func (f *fixture) SelectMany(_ context.Context, _ feed.Batch, each func(int, row.Row)) error {
	f.scans++
	snapshot := maps.Clone(f.rows)
	f.scanning()
	for id, v := range snapshot {
		each(0, row.Row{row.IntValue(id), v})
	}
	return f.scanErr
}

func (f *fixture) need() (release func()) {
	release = f.store.Need(f.table, row.Mask{}.With(1))
	f.store.Await(f.t.Context(), []*row.Table{f.table})
	return release
}

// commit passes a change through the store, and returns v of its old row.
func (f *fixture) commit(op feed.Op, id int64, v row.Value) row.Value {
	ch := feed.Change{Op: op, Table: f.table}
	if op == feed.Update || op == feed.Delete {
		ch.Old = row.Row{row.IntValue(id), absent}
	}
	if op == feed.Update || op == feed.Insert {
		ch.New = row.Row{row.IntValue(id), v}
	}
	tx := &feed.Tx{Changes: []feed.Change{ch}}
	old := f.store.Complete(tx).Changes[0].Old
	if old == nil {
		return absent
	}
	if tx.Changes[0].Old[1] != absent {
		f.t.Error("Complete has changed its argument")
	}
	return old[1]
}

func (f *fixture) wantOld(op feed.Op, id int64, v, want row.Value) {
	f.t.Helper()
	if got := f.commit(op, id, v); got != want {
		f.t.Errorf("%s of row %d to %s: the old value is %s, want %s", op, id, v, got, want)
	}
}

var a, b, c = row.TextValue("a"), row.TextValue("b"), row.TextValue("c")

func TestValuesComeBackIdentical(t *testing.T) {
	withStore(t, 0, func(f *fixture) {
		for _, c := range []struct {
			typ  row.Type
			text string
		}{
			{row.Type{Kind: row.Bool}, "f"},
			{row.Type{Kind: row.Text}, ""},
			{row.Type{Kind: row.Text}, strings.Repeat("x", 64)},
			{row.Type{Kind: row.Numeric}, "-1.500"},
			{row.Type{Kind: row.Float, Bits: 32}, "0.1"},
			{row.Type{Kind: row.Float}, "-0"},
			{row.Type{Kind: row.UUID}, "00112233-4455-6677-8899-aabbccddeeff"},
			{row.Type{Kind: row.Timestamp}, "0044-03-15 12:00:00.5 BC"},
			{row.Type{Kind: row.Timestamp}.AsUTC(), "2020-01-02 03:04:05.000006"},
			{row.Type{Kind: row.Date}, "infinity"},
			{row.Type{Kind: row.Bytes}, `\x00ff`},
			{row.Type{Kind: row.Enum, Labels: []string{"a", "b"}}, "b"},
		} {
			v, err := row.ParseText(c.typ, c.text)
			if err != nil {
				f.t.Fatal(err)
			}
			f.table = tableOf(c.typ)
			f.rows[1] = v
			f.need()
			f.wantOld(feed.Update, 1, row.Value{}, v)
			f.wantOld(feed.Delete, 1, absent, row.Value{})
		}
	})
}

func TestLongValuesAreKnownOnlyWhileUnchanged(t *testing.T) {
	withStore(t, 0, func(f *fixture) {
		long := row.TextValue(strings.Repeat("x", 65))
		f.rows[1] = long
		f.need()
		f.wantOld(feed.Update, 1, absent, absent)
		f.wantOld(feed.Update, 1, long, long)
		f.wantOld(feed.Update, 1, a, absent)
		f.wantOld(feed.Delete, 1, absent, a)
	})
}

func TestManyRowsShareBuckets(t *testing.T) {
	withStore(t, 0, func(f *fixture) {
		const rows = 10_000
		for id := range int64(rows) {
			f.rows[id] = row.TextValue(fmt.Sprint(id))
		}
		f.need()
		for id, v := range f.rows {
			f.wantOld(feed.Update, id, a, v)
		}
		for id := range f.rows {
			f.wantOld(feed.Delete, id, absent, a)
		}
	})
}

func TestLoadMeetsTheFeed(t *testing.T) {
	withStore(t, 0, func(f *fixture) {
		f.rows = map[int64]row.Value{1: a, 2: a, 3: b, 4: a}
		f.scanning = func() { // The snapshot lacks these.
			f.wantOld(feed.Update, 1, b, absent)
			f.wantOld(feed.Delete, 2, absent, absent)
		}
		f.lagging = func() { f.wantOld(feed.Update, 3, b, absent) } // The snapshot has this one.
		f.need()
		for id, want := range map[int64]row.Value{1: b, 2: absent, 3: b, 4: a} {
			f.wantOld(feed.Update, id, c, want)
		}
	})
}

func TestLostChangesDiscardTheRows(t *testing.T) {
	withStore(t, 0, func(f *fixture) {
		f.need()
		for _, lose := range []func(){f.store.Reset, func() { f.commit(feed.Invalidate, 0, absent) }, func() { f.commit(feed.Truncate, 0, absent) }} {
			f.rows[1] = a
			f.scanning = func() { // A loss also voids the load that it interrupts.
				f.scanning = func() {}
				f.rows[1] = b
				lose()
			}
			lose()
			synctest.Wait()
			f.wantOld(feed.Update, 1, c, b)
		}
	})
}

func TestTableThatSendsOldRowsIsNotIndexed(t *testing.T) {
	withStore(t, 0, func(f *fixture) {
		f.rows = map[int64]row.Value{1: a, 2: a}
		f.profile.FullIdentity = ""
		f.need()
		if f.scans != 0 {
			f.t.Errorf("%d scans before any change", f.scans)
		}
		f.wantOld(feed.Delete, 1, absent, absent) // The identity is not FULL after all.
		synctest.Wait()
		f.wantOld(feed.Update, 2, b, a)
		f.store.Complete(&feed.Tx{Changes: []feed.Change{{Op: feed.Update, Table: f.table, Old: row.Row{row.IntValue(2), b}, New: row.Row{row.IntValue(2), c}}}})
		f.wantOld(feed.Delete, 2, absent, absent)
	})
}

func TestPartitionWithAnotherColumnOrder(t *testing.T) {
	withStore(t, 0, func(f *fixture) {
		f.rows[1] = a
		f.need()
		leaf := &row.Table{Name: row.Name{Schema: "public", Table: "t1"}, Root: f.table.Name, Key: []int{1}, Columns: []row.Column{f.table.Columns[1], f.table.Columns[0]}}
		tx := f.store.Complete(&feed.Tx{Changes: []feed.Change{{Op: feed.Delete, Table: leaf, Old: row.Row{absent, row.IntValue(1)}}}})
		if got, want := tx.Changes[0].Old, (row.Row{a, row.IntValue(1)}); !slices.Equal(got, want) {
			f.t.Errorf("the old row is %v, want %v", got, want)
		}
	})
}

func TestFailedLoadIsRetriedLater(t *testing.T) {
	withStore(t, 0, func(f *fixture) {
		f.rows[1] = a
		f.scanErr = errors.New("no connection")
		f.need()
		f.scanErr = nil
		for _, pause := range []time.Duration{0, 2 * time.Minute} {
			time.Sleep(pause)
			f.wantOld(feed.Update, 1, a, absent)
			synctest.Wait()
		}
		f.wantOld(feed.Update, 1, b, a)
	})
}

func TestUnusedIndexIsDropped(t *testing.T) {
	withStore(t, 0, func(f *fixture) {
		f.rows[1] = a
		f.need()()
		time.Sleep(90 * time.Second)
		release := f.need()
		time.Sleep(time.Hour)
		f.wantOld(feed.Update, 1, b, a)
		release()
		time.Sleep(3 * time.Minute)
		f.wantOld(feed.Update, 1, c, absent)
		if f.scans != 1 {
			f.t.Errorf("%d scans, want 1", f.scans)
		}
	})
}

func TestIndexBeyondItsBoundIsNeverWrongAndWarns(t *testing.T) {
	const maxRows, rowBytes = 20, 55
	for _, estimate := range []int{0, 100} {
		t.Run(fmt.Sprint("estimate ", estimate), func(t *testing.T) {
			withStore(t, maxRows*rowBytes, func(f *fixture) {
				for id := range int64(100) {
					f.rows[id] = a
				}
				f.profile.Rows = estimate
				f.need()
				r := testenv.Rand(f.t)
				for i := range 1000 {
					id, v := r.Int64N(100), row.TextValue(fmt.Sprint(i))
					if old := f.commit(feed.Update, id, v); old != absent && old != f.rows[id] {
						f.t.Fatalf("row %d was %s, not %s", id, f.rows[id], old)
					}
					f.rows[id] = v
				}
				known := 0
				for id := range f.rows {
					if f.commit(feed.Delete, id, absent) != absent {
						known++
					}
				}
				if known == 0 || known > 2*maxRows { // Rows that share a bucket take less.
					f.t.Errorf("the index had %d rows, want about %d", known, maxRows)
				}
				if n := strings.Count(f.log.String(), fullIdentity); n != 1 {
					f.t.Errorf("%d warnings, want 1: %s", n, &f.log)
				}
			})
		})
	}
}
