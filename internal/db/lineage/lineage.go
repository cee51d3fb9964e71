// Package lineage finds the stored row from which each column of a write's result comes.
//
// The database names the table of a returned column, but not the mention of that table. In
//
//	UPDATE people p SET … FROM people boss WHERE … RETURNING p.id, boss.salary
//
// only the text tells that the salary does not belong to the returned key. This package follows
// such a column through joins, subqueries and WITH, and can make the statement return the right key
// too. It does not validate SQL. A column in a form that it does not know has no row.
package lineage

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
)

// Statement is a parsed statement. It is safe for concurrent use.
type Statement struct {
	text    string
	dialect sqltext.Dialect
	tokens  tokens
	outer   *block
	// blocks has all of them, by the position of their first tokens.
	blocks map[int]*block
	// understood has the positions of the names that define a source or qualify a star in a list.
	understood map[int]bool
}

// Parse takes a statement whose parameters are separate tokens.
func Parse(text string, dialect sqltext.Dialect) *Statement {
	s := &Statement{text: text, dialect: dialect, blocks: map[int]*block{}, understood: map[int]bool{}}
	s.tokens = lex(text, dialect).skipAny(";").before(";")
	s.outer = s.parseBlock(s.tokens, nil)
	return s
}

// Row leads from a list through subqueries to one mention of a table. Nil means an unknown row.
type Row []*source

// ID is the same for all columns of one row of a statement.
func (r Row) ID() string {
	var positions []string
	for _, from := range r {
		positions = append(positions, from.alias.Text+"@"+strconv.Itoa(from.position))
	}
	return strings.Join(positions, ".")
}

func (r Row) table() *source { return r[len(r)-1] }

// Rows returns the row of each column that the database has described.
func (s *Statement) Rows(columns []sqltx.Column) []Row {
	outputs := s.outer.outputs
	leading, trailing := outsideStars(outputs)
	rows := make([]Row, len(columns))
	if leading+trailing > len(columns) || leading == len(outputs) && leading != len(columns) {
		return rows
	}
	middle := outputs[leading : len(outputs)-trailing]
	earlier := map[[2]string]int{}
	for i, c := range columns {
		switch fromEnd := len(columns) - i; {
		case i < leading:
			rows[i] = s.nthRowOf(c, 0, outputs[i].routes)
		case fromEnd <= trailing:
			rows[i] = s.nthRowOf(c, 0, outputs[len(outputs)-fromEnd].routes)
		default: // The width of a star is unknown, but columns of the same name keep their order.
			name := [2]string{c.Name, c.Table.Table + "." + c.Origin}
			rows[i] = s.nthRowOf(c, earlier[name], routesByName(middle, s.fold(c.Name)))
			earlier[name]++
		}
	}
	return rows
}

// outsideStars counts the outputs before the first star and after the last one.
func outsideStars(outputs []output) (leading, trailing int) {
	for leading < len(outputs) && !outputs[leading].isExpanded {
		leading++
	}
	for leading+trailing < len(outputs) && !outputs[len(outputs)-1-trailing].isExpanded {
		trailing++
	}
	return leading, trailing
}

// nthRowOf chooses among the routes that agree with the database's description of a column.
func (s *Statement) nthRowOf(c sqltx.Column, n int, routes []route) Row {
	var withColumn, withTable []Row
	for _, r := range routes {
		if c.Origin == "" || r.column != s.fold(c.Origin) {
			continue
		}
		withColumn = append(withColumn, r.row)
		if r.row.table().table == s.fold(c.Table.Table) {
			withTable = append(withTable, r.row)
		}
	}
	switch {
	case n < len(withTable):
		return withTable[n]
	case n == 0 && len(withColumn) == 1 && s.dialect == sqltext.PostgreSQL: // A partition is described as its parent.
		return withColumn[0]
	}
	return nil
}

// ComputesWith reports whether an expression among the described columns seems to read a column of
// some name. It is only a hint for warnings.
func (s *Statement) ComputesWith(columns []sqltx.Column, name string) bool {
	for i, o := range s.outer.outputs {
		isComputed := slices.ContainsFunc(columns, func(c sqltx.Column) bool { return c.Origin == "" && s.fold(c.Name) == o.name })
		if len(columns) == len(s.outer.outputs) {
			isComputed = columns[i].Origin == ""
		}
		if isComputed && slices.Contains(o.operands, s.fold(name)) {
			return true
		}
	}
	return false
}

// Names reports whether the statement has a name anywhere.
func (s *Statement) Names(name string) bool {
	return slices.ContainsFunc(s.tokens, func(t sqltext.Token) bool { return s.nameOf(t) == s.fold(name) })
}

// nameOf returns a name in the form in which the database compares it, or "" for another token.
func (s *Statement) nameOf(t sqltext.Token) string {
	switch t.Kind {
	case sqltext.Word:
		return lowerASCII(t.Text)
	case sqltext.QuotedName:
		return s.fold(t.Text)
	}
	return ""
}

// fold is [Statement.nameOf] for a name from the catalog.
func (s *Statement) fold(name string) string {
	if s.dialect == sqltext.SQLite {
		return lowerASCII(name)
	}
	return name
}

func lowerASCII(name string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r - 'A' + 'a'
		}
		return r
	}, name)
}
