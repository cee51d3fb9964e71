package mysql

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// action is what a foreign key does to the children of a row that is deleted, or whose key changes.
type action uint8

const (
	restrict action = iota // nothing: the statement fails if there are children
	cascade
	setNull
)

// foreignKey says that columns of a table refer to the targets of its parent.
type foreignKey struct {
	database           string // empty if the parent is in the same one
	parent             string
	columns, targets   []string
	onDelete, onUpdate action
}

// actingForeignKeys returns the foreign keys of a table that change its rows.
func actingForeignKeys(definition string) []foreignKey {
	return slices.DeleteFunc(foreignKeysIn(definition), func(key foreignKey) bool {
		return key.onDelete == restrict && key.onUpdate == restrict
	})
}

// foreignKeysIn returns the foreign keys of a table. It reads the result of SHOW CREATE TABLE,
// because the catalog hides foreign keys from a user who may only read. That text has one line for
// each:
//
//	CONSTRAINT "fk" FOREIGN KEY ("task_id") REFERENCES "tasks" ("id") ON DELETE CASCADE,
func foreignKeysIn(definition string) (keys []foreignKey) {
	for line := range strings.Lines(definition) {
		tokens := sqltext.Significant(line, sqltext.SQLite)
		if !tokens.Has(0, "constraint") || !tokens.Has(2, "foreign") {
			continue
		}
		keys = append(keys, parseForeignKey(tokens[3:]))
	}
	return keys
}

// parseForeignKey reads the tokens that follow FOREIGN.
func parseForeignKey(tokens sqltext.Tokens) foreignKey {
	var key foreignKey
	names := &key.columns // where the next name in parentheses belongs
	event := &key.onDelete
	isInList := false
	for _, t := range tokens {
		switch {
		case t.Kind == sqltext.QuotedName && isInList:
			*names = append(*names, t.Text)
		case t.Kind == sqltext.QuotedName:
			key.database = key.parent
			key.parent = t.Text
			names = &key.targets
		case t.Is("("), t.Is(")"):
			isInList = t.Is("(")
		case t.Is("update"):
			event = &key.onUpdate
		case t.Is("cascade"):
			*event = cascade
		case t.Is("null"):
			*event = setNull
		}
	}
	return key
}
