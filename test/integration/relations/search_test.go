package relations_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live"
	"github.com/tidewire/tidewire/internal/query"
)

const notesFTS = `
	CREATE VIRTUAL TABLE notes_fts USING fts5(title, body, secret, content=notes, content_rowid=id);
	CREATE TRIGGER added AFTER INSERT ON notes BEGIN INSERT INTO notes_fts (rowid, title, body, secret) VALUES (new.id, new.title, new.body, new.secret); END;
	CREATE TRIGGER changed AFTER UPDATE ON notes BEGIN
		INSERT INTO notes_fts (notes_fts, rowid, title, body, secret) VALUES ('delete', old.id, old.title, old.body, old.secret);
		INSERT INTO notes_fts (rowid, title, body, secret) VALUES (new.id, new.title, new.body, new.secret);
	END`

func withNotes(t *testing.T, test func(t *testing.T, db *database, e *engine)) {
	onBoth(t, func(t *testing.T, db *database) {
		db.exec("CREATE TABLE notes (id integer PRIMARY KEY, title text, body text, secret text)")
		if db.Engine() == row.SQLite {
			db.exec(notesFTS)
		}
		db.exec(`INSERT INTO notes VALUES (1, 'Login fails on Safari', 'after a long while it logs me out of every open tab', 'hidden'),
			(2, 'Logs', NULL, ''), (3, 'Café menu', 'O''Brien wants "v1.2"', ''), (4, NULL, 'Catalog of logos', '')`)
		db.table("notes")
		e := start(db)
		check(t, e.DeclareEntity(live.Entity{Name: "note", From: "notes", Columns: []string{"title", "body"}}))
		test(t, db, e)
	})
}

var optionalText = map[string]query.Param{"q": {Optional: true}}

func searchFor(text string) string { return string(must(json.Marshal(map[string]string{"q": text}))) }

func TestSearchFindsPrefixesOfAllWords(t *testing.T) {
	withNotes(t, func(t *testing.T, db *database, e *engine) {
		check(t, e.DeclareOver("note", query.Definition{Name: "found", Where: "search(title, body, $q)", Input: optionalText}, nil))
		const all = "1 2 3 4"
		for text, want := range map[string]string{
			"log": "1 2 4", "LOG saf": "1", "  logs ": "1 2", "talog": "", "café": "3", "o'brien": "3", "v1.2": "3", `"wants`: "3", "hidden": "",
			"": all, " \t": all, `' " \ * & | ! ( ) : <->`: all, "log OR café": "", "secret:hid": "", `zz\':* | 'l`: "", `zz") OR ("l`: "",
			strings.Repeat("x", 4000): "", strings.Repeat("l ", 2000): "1 2 4",
		} {
			en := e.open("found", searchFor(text), 1)
			if got := idsOf(en); got != want {
				t.Errorf("%.40q finds %q, want %q", text, got, want)
			}
			en.Release()
		}
		const message = "ABC-123 in src/main.go: mail ann@example.com about <div> and/or https://example.com/docs?x=1"
		db.exec("INSERT INTO notes VALUES (6, '', '" + message + "', '')")
		check(t, e.CatchUp(t.Context()))
		for _, text := range []string{"123", "abc-1", "main", "main.g", "ann@e", "ann@example.c", "div", "docs", "https://ex", message} {
			en := e.open("found", searchFor(text), 1)
			if got := idsOf(en); got != "6" {
				t.Errorf("%q finds %q, want 6", text, got)
			}
			en.Release()
		}
		en := e.open("found", searchFor("men"), 1)
		db.exec("INSERT INTO notes VALUES (5, 'Mentions', '', ''); UPDATE notes SET title = 'Café' WHERE id = 3")
		e.want(en, "5")
	})
}

func TestSearchIsRankedByRelevance(t *testing.T) {
	withNotes(t, func(t *testing.T, db *database, e *engine) {
		def := query.Definition{Name: "ranked", Where: "search(title, body, $q)", Input: optionalText, Order: "relevance DESC, id DESC", Page: query.Page{Size: 1, Max: 2}}
		check(t, e.DeclareOver("note", def, nil))
		first, largest := e.open("ranked", searchFor("logs"), 1), e.open("ranked", `{"q":"log","limit":2}`, 1)
		e.want(first, "2 1")
		db.exec("UPDATE notes SET title = 'Logs" + strings.Repeat(" and more words", 10) + "' WHERE id = 2")
		e.want(first, "1 2")
		// Three notes match, but the largest window must not announce another.
		if shape, _ := largest.Shape(); len(rowsOf[any](largest)) != 2 || shape.Limit != 3 {
			t.Errorf("the largest window has the rows %s and the limit %d, want two rows and 3", idsOf(largest), shape.Limit)
		}
		if _, err := e.Acquire(t.Context(), "ranked", []byte(`{"q":"log","from":{"id":2}}`), nil); !errors.Is(err, query.ErrInput) {
			t.Errorf("a cursor in a ranked list: %v", err)
		}
		e.want(e.open("ranked", `{"from":{"id":3}}`, 1), "3 2")
	})
}

func TestEmptySearchCostsNothing(t *testing.T) {
	withNotes(t, func(t *testing.T, db *database, e *engine) {
		var entries []*live.Entry
		for _, def := range []query.Definition{
			{Where: "search(title, $q)", Order: "relevance DESC, id DESC"},
			{Where: "$q IS NULL OR contains(lower(title), $q)", Order: "id DESC"},
		} {
			def.Entity, def.Input = "note", optionalText
			entries = append(entries, must(e.try(def, "")))
		}
		before := e.Stats()
		db.exec("INSERT INTO notes VALUES (5, 'New', '', ''); UPDATE notes SET title = 'x' WHERE id = 1")
		for _, en := range entries {
			e.want(en, "5 4 3 2 1")
		}
		if after := e.Stats(); after.Selects+after.Evaluations > before.Selects+before.Evaluations {
			t.Errorf("%d reads and %d evaluations", after.Selects-before.Selects, after.Evaluations-before.Evaluations)
		}
	})
}

func TestSearchSaysWhatIsWrong(t *testing.T) {
	withNotes(t, func(t *testing.T, db *database, e *engine) {
		e.outcome(query.Definition{Entity: "note", Where: "search($q)"}, "", "expected search(column, …, $text)")
		e.outcome(query.Definition{Entity: "note", Order: "relevance"}, "", "relevance needs a search")
		if db.Engine() == row.SQLite {
			e.outcome(query.Definition{Entity: "note", Where: "search('absent', title, $q)"}, "", `needs an FTS5 table "absent"`)
			watched := query.Definition{SQL: "SELECT rowid AS id FROM notes_fts WHERE notes_fts MATCH 'menu'", Unfiltered: true, Watch: map[string]string{"notes": "TRUE"}}
			e.outcome(watched, "", "[{id:3}]")
			return
		}
		e.outcome(query.Definition{Entity: "note", Where: "search(id, $q)"}, "", "column id is not text")
		db.exec("ALTER TABLE notes ADD words tsvector GENERATED ALWAYS AS (to_tsvector('english', title)) STORED")
		stemmed := query.Definition{Entity: "note", Columns: keyOnly, Where: "search('english', words, $q)", Order: "relevance DESC"}
		e.outcome(stemmed, searchFor("failing"), "[{id:1}]")
	})
}
