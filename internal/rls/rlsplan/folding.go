package rlsplan

import "github.com/tidewire/tidewire/internal/db/survey"

// foldsCaller reports whether a database has an IMMUTABLE function that reads a setting or the
// role. PostgreSQL evaluates such a function when it plans a statement, and PL/pgSQL keeps its
// plans for the whole session, so the value of one actor would serve the next.
func foldsCaller(db *survey.Database) bool {
	for _, f := range db.Functions {
		if !f.Immutable {
			continue
		}
		r := newReach(db)
		r.distrustPath() // The caller may have set any.
		r.call(f.Schema, f.Name, scope{})
		if len(r.settings) > 0 || r.user != "" {
			return true
		}
	}
	return false
}
