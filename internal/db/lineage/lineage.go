// Package lineage finds the stored values behind each column of a write's result.
//
// The database names the table of a plain column, but not the mention of that table. In
//
//	UPDATE people p SET … FROM people boss WHERE … RETURNING p.id, boss.salary
//
// only the text tells that the salary does not belong to the returned key. Of a UNION, a view or
// to_json(p), the database says nothing at all. This package follows values through these forms,
// and can make the statement return the keys of their rows too. It does not validate SQL.
package lineage

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/row"
)

// Relation is a table or a view. The zero value is an unknown one.
type Relation struct {
	Columns []sqltx.Column
	// Definition is the SELECT of a view whose tables should be found.
	Definition string
}

// Catalog describes a relation by its name as it is written. Nil knows none.
type Catalog func(name string) Relation

// Statement is a parsed statement.
type Statement struct {
	text    string
	dialect sqltext.Dialect
	tokens  tokens
	catalog Catalog
	outer   *block
	// blocks has all of them, by the position of their first tokens.
	blocks map[int]*block
	// understood has the positions of the names that are known not to stand for a whole row.
	understood map[int]bool
	writes     []*assignments
	viewNames  []string
	lastWrite  int // the position of the last token of any write, apart from its RETURNING
	sources    int // how many have been numbered
	views      int // how many are around this text
}

// Parse takes a statement whose parameters are separate tokens.
func Parse(text string, dialect sqltext.Dialect, catalog Catalog) *Statement {
	s := &Statement{text: text, dialect: dialect, catalog: catalog}
	s.parse()
	return s
}

func (s *Statement) parse() {
	s.blocks = map[int]*block{}
	s.understood = map[int]bool{}
	s.tokens = lex(s.text, s.dialect).skipAny(";").before(";")
	s.outer = s.parseBlock(s.tokens, nil)
}

// Row leads from a list through subqueries to one mention of a table. Nil means an unknown row.
type Row []*source

func (r Row) id() string {
	var numbers []string
	for _, from := range r {
		numbers = append(numbers, strconv.Itoa(from.number))
	}
	return strings.Join(numbers, ".")
}

// IsInBranch reports whether the row is behind only some rows of the result, as in a UNION.
func (r Row) IsInBranch() bool {
	return slices.ContainsFunc(r, func(from *source) bool { return from.kind == branchSource })
}

// IsInScalar reports whether the row is read by a scalar subquery, which is repeated for its key.
func (r Row) IsInScalar() bool {
	return slices.ContainsFunc(r, func(from *source) bool { return from.kind == scalarSource })
}

// IsChosen reports whether a scalar subquery chooses the row among several. Its added key is then
// also NULL if a second evaluation finds another value.
func (r Row) IsChosen() bool {
	return slices.ContainsFunc(r, func(from *source) bool { return from.kind == scalarSource && from.block.choosesRows() })
}

// Form says how much a statement does to a stored value. A greater one does more.
type Form uint8

const (
	// Plain values pass through no expression.
	Plain Form = iota
	// Copied ones pass unchanged through a scalar subquery, or into JSON or a text.
	Copied
	// Converted ones pass through a cast or coalesce, or are a part of a list or a text.
	Converted
	// Computed ones are operands of any other expression.
	Computed
)

// Read is a stored value behind a column of the result.
type Read struct {
	// Column has the RowID of Row.
	sqltx.Column
	Row  Row
	Form Form
	// Path names the members of JSON objects that lead to the value. Arrays take no step.
	Path []string
	// MayBeReplaced means that another value may stand at the end of Path.
	MayBeReplaced bool
	// arrays counts those around the object at which Path begins.
	arrays int
	// IsMixedKey means that another branch of a UNION has something else in place of this key.
	IsMixedKey bool
	// Default is the text, without SQL's quotes, of what coalesce returns if there is no value.
	Default string
	// IsNamed means that the statement asks for the column, and not just for all of its row.
	IsNamed  bool
	IsInView bool
	// IsAggregated means that one row of the result has the values of many stored rows.
	IsAggregated bool
	// belowAggregate is the length of the part of Row within its aggregate. It is zero unless that
	// is a single one over all rows of its block.
	belowAggregate int
	// Written is nil unless this is a row as the statement has inserted or updated it.
	Written *Written
}

// Reads returns what is behind each column that the database has described.
func (s *Statement) Reads(columns []sqltx.Column) (all [][]Read) {
	for i, c := range columns {
		reads := slices.Clone(outputAt(s.outer.outputs, i, len(columns), s.fold(c.Name)).reads)
		if s.dialect == sqltext.PostgreSQL && !holdsJSON(c.Type) { // SQLite's JSON is text.
			reads = flattened(reads)
		}
		isTraced := c.Origin == ""
		for n, r := range reads {
			reads[n].RowID = r.Row.id()
			if r.IsAggregated && r.Row != nil {
				reads[n].RowID += "/" + strconv.Itoa(r.belowAggregate)
			}
			if r.Table == c.Table && r.Origin == c.Origin && r.Form != Computed {
				reads[n].Form = Plain // It may be in a cast that changes nothing.
				isTraced = true
			}
		}
		if !isTraced {
			reads = append(reads, Read{Column: c})
		}
		all = append(all, reads)
	}
	return all
}

// Calls returns the names that precede a parenthesis, among which are those of all functions.
func (s *Statement) Calls() []string { return s.callsIn(s.tokens) }

func (s *Statement) callsIn(ts tokens) (names []string) {
	for i, t := range ts {
		if isName(t) && ts.at(i+1).Is("(") {
			names = append(names, s.nameOf(t))
		}
	}
	return names
}

func holdsJSON(t row.Type) bool {
	return t.Kind == row.JSON || t.Elem != nil && t.Elem.Kind == row.JSON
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

func (s *Statement) textOf(ts tokens) string { return s.text[ts.at(0).Pos:ts.last().End()] }
