package query

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

// With [Definition.RowSecurity] a statement runs as it is written, under the role of the actor.
// Views keep their own rights, and functions may be called. Only an entity that hides more than the
// policies do is still shadowed.

// compiledHere reports whether the compiler has to describe a relation of such a statement, for an
// entity or a watch. The engine follows the others, as it does the tables that policies read.
func (s *statement) compiledHere(rel sqlinfo.Relation) bool {
	t := &row.Table{Name: rel.Name}
	for name := range s.spec.Watch {
		if namesTable(name, t) || namesTable(s.catalog.Schema+"."+name, t) {
			return true
		}
	}
	return slices.ContainsFunc(slices.Collect(maps.Values(s.catalog.Entities)), func(e Visibility) bool { return e.isOver(t) })
}

// reportToEngine tells the engine what the statement reads. The parameters have their casts.
func (s *statement) reportToEngine() {
	report := s.catalog.Statement
	if report == nil {
		return
	}
	var trial strings.Builder
	for _, part := range s.body() {
		if p, isParam := part.(*sqlParam); isParam {
			trial.WriteString("(NULL::" + p.cast + ")")
		} else {
			trial.WriteString(part.(string))
		}
	}
	described := sqlinfo.RoleStatement{Trial: trial.String() + " LIMIT 0", Functions: s.info.Functions, Clock: s.info.Clock}
	for _, rel := range s.info.Relations {
		switch {
		case rel.View != "":
		case s.compiledHere(rel):
			described.Watched = append(described.Watched, rel.Name)
		default:
			described.Unwatched = append(described.Unwatched, rel)
		}
	}
	report(described)
}

// requireRole makes the statement select no rows unless it runs under the role. If the role may not
// run it, or there is none, the result has only the columns.
func (s *statement) requireRole(columns []row.Column) {
	if s.catalog.Role == "" || s.catalog.StatementClosed {
		s.out.sql = []any{selectNone(columns)}
		return
	}
	test := conjunction(nil)
	test.role = s.catalog.Role
	s.out.sql = slices.Concat([]any{"SELECT * FROM ("}, s.out.sql, []any{") AS _q WHERE ", test})
	s.q.WholeAsRole = true
}

// checkRoleFunctions is checkFunctions for such a statement. A function of the application may be
// volatile, which is PostgreSQL's default, since the transaction is read-only.
func (s *statement) checkRoleFunctions() error {
	if s.info.Unrepeatable != "" {
		return fmt.Errorf("%s is volatile: a live result may depend only on tables and parameters", s.info.Unrepeatable)
	}
	return nil
}

// roleHint completes the error about a function, if the query could call it under the role.
func (s *statement) roleHint() string {
	if len(s.info.Functions) == 0 || s.info.Unrepeatable != "" || s.q.Definition.SQL == "" || len(s.expanding) > 0 {
		return ""
	}
	return "; if your tables have policies, set row_security: true instead, which calls it as the user"
}
