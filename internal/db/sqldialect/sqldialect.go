// Package sqldialect knows how databases differ. Shared code asks it, and never tests an engine.
//
// A dialect is found by [row.Engine] and is no part of an adapter, because the query compiler has
// only a table, and a program's own [feed.Database] must keep working.
package sqldialect

import (
	"fmt"

	"github.com/tidewire/tidewire/live/row"
)

// Dialect describes one database system. It is shared, and must not be changed.
type Dialect struct {
	Catalog
}

var dialects = [...]*Dialect{row.PostgreSQL: &postgres, row.SQLite: &sqlite}

// Of returns the dialect of an engine that has passed [Check].
func Of(e row.Engine) *Dialect { return dialects[e] }

// Check returns an error if an engine has no dialect. Declarations call it first.
func Check(e row.Engine) error {
	if int(e) >= len(dialects) {
		return Unknown(e)
	}
	return nil
}

// Unknown returns the error for the default case of a switch over engines.
func Unknown(e row.Engine) error { return fmt.Errorf("the database engine %d is not supported", e) }
