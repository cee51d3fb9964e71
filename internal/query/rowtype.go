package query

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// PostgreSQL parses a statement anew for each read, so a * or a whole row takes in the columns that
// were added since it was compiled, which may be secret. Where no shadow lists the columns, the
// statement therefore pins the row type of the relation:
//
//	WITH _pin0 AS (SELECT ROW(t."id", t."body")::"public"."notes" FROM "public"."notes" AS t) …
//
// That cast is rejected once the relation has other columns, and the engine then compiles the query
// again. Nothing refers to the CTE, so it never runs and needs no SELECT privilege. Unlike a
// shadow, it leaves the table its row type, key and system columns. A test of pg_attribute would
// not do: it reads the snapshot, which may be older than the catalog that the parser sees.
//
// A view or a function may read a table in a schema that the actor's role cannot use. Such a pin
// goes into a statement of its own: see [Facts.Pins].

// pinRowTypes makes the statement fail rather than read a column that has not been checked.
func (s *statement) pinRowTypes(reads []*tableRead) {
	if !s.shadowed {
		return
	}
	var needed []sqlinfo.Mention
	if s.asRole {
		needed = slices.Clone(s.catalog.Called)
	}
	for _, m := range s.info.Mentions {
		if s.needsPin(m, reads) {
			needed = append(needed, m)
		}
	}
	var pins [][]any
	var separate []string
	mayName := s.catalog.MayName
	for i, m := range needed {
		var fields []string
		for _, column := range m.Present {
			fields = append(fields, "t."+sqltext.Quote(column))
		}
		name := sqltext.QuoteTable(m.Name)
		pin := fmt.Sprintf("_pin%d AS (SELECT ROW(%s)::%s FROM %s AS t) ", i, strings.Join(fields, ", "), name, name)
		if s.asRole && mayName != nil && !mayName(m.Name) {
			separate = append(separate, pin)
		} else {
			pins = append(pins, []any{pin})
		}
	}
	if separate != nil {
		s.q.Pins = "WITH " + strings.Join(separate, ", ") + "SELECT WHERE FALSE"
	}
	if pins != nil {
		s.out.sql = withCTEs(pins, slices.Concat([]any{"SELECT * FROM ("}, s.out.sql, []any{") AS _q"}))
	}
}

// needsPin reports whether a mention could read a new column that the actor may not see.
func (s *statement) needsPin(m sqlinfo.Mention, reads []*tableRead) bool {
	if m.Within != (row.Name{}) && !m.Whole { // A view's * was expanded when it was created.
		return false
	}
	if s.withholds(m.Name) {
		return false
	}
	if i := slices.IndexFunc(reads, func(r *tableRead) bool { return r.table.Name == m.Name }); i >= 0 {
		if reads[i].label != "" {
			return false
		}
		if m.Whole || len(m.Columns) >= len(m.Present) {
			return true
		}
	}
	// Even without a *, a new column can capture a name that has meant a column of an outer table.
	byColumn := s.catalog.GrantedByColumn
	return byColumn != nil && !s.inAccessRule() && byColumn(m.Name)
}
