package relations_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/rowstream"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/testenv"
)

// The notes of the folders 1 to 6 are small. Those of manyNotes together exceed the limit thirty
// times, and hugeNote has a single one that does.
const (
	entryLimit = 200_000
	manyNotes  = 7
	hugeNote   = 8
)

// metered counts the bytes that a database hands over, and the statements that serve many inputs.
type metered struct {
	feed.Database
	bytes, batches atomic.Int64
}

func (m *metered) Unwrap() feed.Database { return m.Database }

func (m *metered) Read(ctx context.Context, f func(feed.Snapshot) error) error {
	return m.Database.Read(ctx, func(s feed.Snapshot) error {
		if many, ok := s.(feed.BatchSnapshot); ok {
			return f(meteredBatches{meteredSnapshot{s, m}, many})
		}
		return f(meteredSnapshot{s, m})
	})
}

func (m *metered) count(to rowstream.Sink) rowstream.Sink {
	return rowstream.Sink{RowLimit: to.RowLimit, Take: func(i int, r row.Row) error {
		m.bytes.Add(int64(rowstream.Size(r)))
		return to.Take(i, r)
	}}
}

type meteredSnapshot struct {
	feed.Snapshot
	m *metered
}

func (s meteredSnapshot) Select(ctx context.Context, q feed.Select) (rows []row.Row, err error) {
	err = s.Stream(ctx, q, rowstream.All(&rows))
	return rows, err
}

func (s meteredSnapshot) Stream(ctx context.Context, q feed.Select, to rowstream.Sink) error {
	return s.Snapshot.(rowstream.Snapshot).Stream(ctx, q, s.m.count(to))
}

type meteredBatches struct {
	meteredSnapshot
	many feed.BatchSnapshot
}

func (s meteredBatches) SelectMany(ctx context.Context, b feed.Batch, f func(int, row.Row)) error {
	return s.StreamMany(ctx, b, rowstream.Sink{Take: func(i int, r row.Row) error {
		f(i, r)
		return nil
	}})
}

func (s meteredBatches) StreamMany(ctx context.Context, b feed.Batch, to rowstream.Sink) error {
	s.m.batches.Add(1)
	return s.many.(rowstream.BatchSnapshot).StreamMany(ctx, b, s.m.count(to))
}

func (db *database) createFolders() {
	text := "repeat('x', %d)"
	if db.Engine() == row.SQLite {
		text = "printf('%%.*c', %d, 'x')"
	}
	db.exec(fmt.Sprintf(`CREATE TABLE folders (id integer PRIMARY KEY);
		CREATE TABLE notes (id integer PRIMARY KEY, folder_id integer, body text);
		INSERT INTO folders VALUES (1), (2), (3), (4), (5), (6), (7), (8), (9);
		INSERT INTO notes SELECT id, id, 'small' FROM folders WHERE id NOT IN (7, 8);
		INSERT INTO notes VALUES (8, 8, `+text+`);
		WITH RECURSIVE n(i) AS (SELECT 100 UNION ALL SELECT i + 1 FROM n WHERE i < 249)
		INSERT INTO notes SELECT i, 7, `+text+` || i FROM n`, 20*entryLimit, entryLimit/5))
	db.table("folders")
	db.table("notes")
}

func acquireFolder(t *testing.T, e *live.Engine, name string, folder int) (*live.Entry, error) {
	return e.Acquire(t.Context(), name, json.RawMessage(fmt.Sprintf(`{"f":%d}`, folder)), json.RawMessage(claimsOf(1)))
}

func TestOversizedResultsAreNotReadWhole(t *testing.T) {
	testenv.Heavy(t)
	onBoth(t, func(t *testing.T, db *database) {
		db.createFolders()
		m, gate := &metered{Database: db.Database}, &engine{t: t}
		e := run(t, live.Options{Database: gated{m, &gate.gate, &gate.held}, MaxEntryBytes: entryLimit, Linger: -1, Reads: 1})
		check(t, e.DeclareEntity(live.Entity{Name: "note", From: "notes"}), e.DeclareEntity(live.Entity{Name: "folder", From: "folders"}))
		inFolder := map[string]string{"folder_id": "id"}
		for _, c := range []struct {
			entity string
			query.Definition
		}{
			{"note", query.Definition{Name: "plain", Where: "folder_id = $f"}},
			{"note", query.Definition{Name: "limited", Where: "folder_id = $f", Order: "id", Limit: 90}},
			{"note", query.Definition{Name: "subquery", Where: "folder_id = $f AND folder_id IN (SELECT id FROM folders)"}},
			{"note", query.Definition{Name: "groups", Where: "folder_id = $f", Group: []string{"body"}, Values: map[string]string{"n": "count(*)"}}},
			{"folder", query.Definition{Name: "include", Where: "id = $f", Include: map[string]query.Include{"notes": {Many: "note", On: inFolder}}}},
			{"", query.Definition{Name: "sql", SQL: "SELECT id, body FROM notes WHERE folder_id = $f", Key: []string{"id"}}},
		} {
			if !testenv.Long() && c.Name != "plain" && c.Name != "include" && c.Name != "groups" {
				continue
			}
			if c.entity == "" {
				check(t, e.Declare(c.Definition))
			} else {
				check(t, e.DeclareOver(c.entity, c.Definition, nil))
			}
			for folder, most := range map[int]int64{manyNotes: 2*entryLimit + rowstream.MaxWaste, hugeNote: 1000} {
				m.bytes.Store(0)
				_, err := acquireFolder(t, e, c.Name, folder)
				if c.Name == "sql" || c.Name == "groups" {
					most *= 3 // The notes are inner rows too, and SQLite reads a failed statement again.
				}
				if read := m.bytes.Load(); !errors.Is(err, live.ErrRows) || read > most {
					t.Errorf("%s of folder %d: %v after %d bytes, want ErrRows after at most %d", c.Name, folder, err, read, most)
				}
			}
			if testenv.Long() || c.Name != "groups" {
				wantOnlyOversizedMembersToFail(t, e, gate, c.Name)
			}
		}
		if db.Engine() == row.PostgreSQL && m.batches.Load() == 0 {
			t.Error("no statement served several inputs")
		}

		// Rows that a policy hides do not count, whatever their size.
		onlySmall := func(_ json.RawMessage, r live.PolicyRow) (bool, error) { return r.Row[2].Text() == "small", nil }
		check(t, e.DeclareOver("note", query.Definition{Name: "policy", Where: "folder_id >= $f", Order: "id"}, onlySmall))
		en, err := acquireFolder(t, e, "policy", 6)
		check(t, err)
		if got := idsOf(en); got != "6 9" {
			t.Errorf("the policy leaves the rows %q, want 6 9", got)
		}
	})
}

// wantOnlyOversizedMembersToFail queues the reads of all folders together.
func wantOnlyOversizedMembersToFail(t *testing.T, e *live.Engine, gate *engine, name string) {
	release := gate.holdReads()
	var all sync.WaitGroup
	before := e.Stats().Entries
	for folder := 1; folder <= 9; folder++ {
		all.Go(func() {
			en, err := acquireFolder(t, e, name, folder)
			switch {
			case folder == manyNotes || folder == hugeNote:
				if !errors.Is(err, live.ErrRows) {
					t.Errorf("%s of folder %d: %v, want ErrRows", name, folder, err)
				}
			case err != nil:
				t.Errorf("%s of folder %d: %v", name, folder, err)
			case len(rowsOf[struct{}](en)) != 1:
				t.Errorf("%s of folder %d has the rows %s", name, folder, en.Snapshot().Payload)
			}
		})
		testenv.Eventually(t, "the entry", func() bool { return e.Stats().Entries >= before+folder })
	}
	release()
	all.Wait()
}
