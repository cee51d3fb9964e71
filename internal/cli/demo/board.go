package demo

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/tidewire/tidewire"
	"github.com/tidewire/tidewire/storage/sqlite"
)

// The board is a table in an SQLite file, with a live query over it and three declared writes.
// There is no other code: what a card may be is said by the table, and every write changes all
// pages, whether it comes from one of them or from another program.
const (
	boardSchema = `CREATE TABLE cards (
  id INTEGER PRIMARY KEY AUTOINCREMENT,
  title TEXT NOT NULL,
  lane TEXT NOT NULL DEFAULT 'todo' CHECK (lane IN ('todo', 'doing', 'done')),
  position REAL NOT NULL DEFAULT 0,
  updated_at TEXT NOT NULL DEFAULT (strftime('%Y-%m-%dT%H:%M:%fZ', 'now'))
);
INSERT INTO cards (title, lane, position) VALUES
  ('Mend the nets', 'todo', 1), ('Paint the bow', 'todo', 2),
  ('Chart the shoal', 'doing', 1),
  ('Buy rope', 'done', 1);`

	// What a page is told when it writes something else.
	boardRules = `CREATE TRIGGER IF NOT EXISTS cards_full BEFORE INSERT ON cards WHEN (SELECT count(*) FROM cards) >= 200
BEGIN SELECT RAISE(ABORT, 'the board has 200 cards: delete some'); END;
CREATE TRIGGER IF NOT EXISTS cards_title_new BEFORE INSERT ON cards WHEN length(trim(new.title)) NOT BETWEEN 1 AND 80
BEGIN SELECT RAISE(ABORT, 'a title has 1 to 80 characters'); END;
CREATE TRIGGER IF NOT EXISTS cards_title BEFORE UPDATE OF title ON cards WHEN length(trim(new.title)) NOT BETWEEN 1 AND 80
BEGIN SELECT RAISE(ABORT, 'a title has 1 to 80 characters'); END;`
)

// openBoard opens the file in a folder. A new file gets the tables and some cards.
func openBoard(ctx context.Context, dir string, log *slog.Logger) (db *sqlite.Database, path string, err error) {
	path = filepath.Join(dir, "board.db")
	if db, err = sqlite.OpenDatabase(path, sqlite.DatabaseOptions{Logger: log}); err != nil {
		return nil, "", fmt.Errorf("demo: %w", err)
	}
	err = db.Write(ctx, func(tx *sqlite.Tx) error {
		found, err := tx.Query(`SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = 'cards'`)
		if err == nil && len(found) == 0 {
			_, err = tx.Exec(boardSchema)
		}
		if err == nil {
			_, err = tx.Exec(boardRules)
		}
		if err == nil {
			err = createProjectTables(tx)
		}
		return err
	})
	if err != nil {
		return nil, "", fmt.Errorf("demo: %w", errors.Join(err, db.Close()))
	}
	return db, path, nil
}

// declareBoard lets everyone follow and change the cards.
func declareBoard(node *tidewire.Node) error {
	err := node.Entity(tidewire.Entity{Name: "card", From: "cards", Columns: []string{"id", "title", "lane", "position"}, Writable: []string{"title", "lane", "position"}})
	if err == nil {
		err = node.Query(tidewire.Query{
			Name: "board", Entity: "card", Order: "position", Guard: tidewire.Public,
		})
	}
	sets := map[string]any{"title": "$title", "lane": "$lane", "position": "$position"}
	changes := map[string]any{"title": "$title", "lane": "$lane", "position": "$position", "updated_at": "$now"}
	for name, write := range map[string]tidewire.Write{
		"addCard":    {Entity: "card", Insert: sets},
		"changeCard": {Entity: "card", Update: changes},
		"deleteCard": {Entity: "card", Delete: true},
	} {
		if err == nil {
			err = node.Mutation(tidewire.Mutation{Name: name, Guard: tidewire.Public, Write: &write})
		}
	}
	return err
}
