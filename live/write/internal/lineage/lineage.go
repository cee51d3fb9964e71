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
	"sync"

	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/row"
)

// Relation is a table or a view. The zero value is an unknown one.
type Relation struct {
	Columns []sqltx.Column
	// Key names the columns that identify a table's rows: its primary key, or a unique index.
	Key []string
	// Definition is the SELECT of a view whose tables should be found.
	Definition string
}

// Catalog describes what a statement reads. Nil knows nothing.
type Catalog struct {
	// Relation takes a name as it is written.
	Relation func(name string) Relation
	// FunctionColumns returns the columns that PostgreSQL's functions of a name have in FROM, or
	// nil if they depend on the call. A single value that takes its name from the alias has "".
	FunctionColumns func(function string) []string
	// AcceptCast reports whether a key's column may still be used to find rows after a cast to
	// [row.Text] or [row.Int] that suits its declared type. Nil stands for false.
	AcceptCast func(key Read, to row.Kind) bool
}

// Statement is a parsed statement.
type Statement struct {
	text    string
	dialect sqltext.Dialect
	tokens  tokens
	catalog *Catalog
	outer   *block
	// blocks has all of them, by the position of their first tokens.
	blocks map[int]*block
	// understood has the positions of the names that are known not to stand for a whole row.
	understood map[int]bool
	writes     []*assignments
	// definitions has the tokens of each view that is read, with those of the views within it.
	definitions map[string]tokens
	parsedViews map[int]*Statement // by the positions of their names
	lastWrite   int                // the position of the last token of any write, apart from its RETURNING
	sources     int                // how many have been numbered
	views       int                // how many are around this text
	trials      int                // how often [Statement.trial] was called
	// original is the statement itself, unless that is a trial.
	original *Statement
}

// Parse takes a statement whose parameters are separate tokens.
func Parse(text string, dialect sqltext.Dialect, catalog *Catalog) *Statement {
	s := &Statement{text: withoutTableCommands(text, dialect), dialect: dialect, catalog: catalog}
	s.parse()
	return s
}

// withoutTableCommands writes PostgreSQL's TABLE t as a SELECT, to which a key can be added.
func withoutTableCommands(text string, dialect sqltext.Dialect) string {
	ts := lex(text, dialect)
	for i, t := range slices.Backward(ts) {
		isLabel := ts.onlyLooksLikeClause(i) || !isName(ts.at(i+1)) || ts.at(i+1).Is("from")
		if t.Is("table") && !isLabel {
			text = text[:t.Pos] + "SELECT * FROM" + text[t.End():]
		}
	}
	return text
}

func (s *Statement) parse() {
	s.definitions = map[string]tokens{}
	s.parsedViews = map[int]*Statement{}
	s.blocks = map[int]*block{}
	s.understood = map[int]bool{}
	s.tokens = lex(s.text, s.dialect).skipAny(";").before(";")
	markNames(s.tokens, s.dialect)
	s.original = s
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

// leadsTo reports whether a row is certainly another one, perhaps as correlated subqueries read it.
func (r Row) leadsTo(direct Row) bool {
	passed := 0
	for _, from := range r {
		if passed < len(direct) && from == direct[passed] {
			passed++
		}
	}
	return direct != nil && passed == len(direct)
}

// IsInBranch reports whether the row is behind only some rows of the result, as in a UNION.
func (r Row) IsInBranch() bool {
	return slices.ContainsFunc(r, func(from *source) bool { return from.kind == branchSource })
}

func (r Row) isInScalar() bool {
	return slices.ContainsFunc(r, func(from *source) bool { return from.kind == scalarSource })
}

// Form says how much a statement does to a stored value. A greater one does more.
type Form uint8

const (
	// Plain values pass through no expression.
	Plain Form = iota
	// Recast ones are keys that a view casts to a type from which they can be restored.
	Recast
	// Copied ones pass unchanged through a scalar subquery, or into JSON or a text.
	Copied
	// Converted ones pass through a cast or coalesce, or are a part of a list or a text.
	Converted
	// Rearranged ones belong to a row or an object that passes through any other expression. Its
	// result may have all of them, in unknown places.
	Rearranged
	// Computed ones are tested, or are named as the operands of any other expression.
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
	// isUnreliableKey means that this other value is the NULL of a subtotal or a cast key.
	isUnreliableKey bool
	// arrays counts those around the object at which Path begins.
	arrays int
	// mayBeAppended means that || may have added that object to an array.
	mayBeAppended bool
	// IsMixedKey means that another branch of a UNION has something else in place of this key.
	IsMixedKey bool
	// Object tells apart the objects that may have the member, as in the branches of a CASE.
	Object Object
	// enclosing has the objects around the value, from the outermost, as far as they are known.
	enclosing []Object
	// Functions are those that have rearranged the value.
	Functions []string
	// IsAssumed means that the value was not followed, so this is only one of its possible columns.
	IsAssumed bool
	// IsNamed means that the statement asks for the column, and not just for all of its row.
	IsNamed bool
	// viewLacksKey means that a view does not return the value beside the unchanged key of its row.
	viewLacksKey bool
	// viewHasPartOfKey means that the outermost view returns at least one column of that key.
	viewHasPartOfKey bool
	// KeyPaths has the Path of a member that is equal to each column of RowKey, if the value is in
	// an item of a list and its view lacks the key. It is nil unless the item has them all.
	KeyPaths [][]string
	// hasLostForeignKey means that such a member was removed, so another one may have its name.
	hasLostForeignKey bool
	// isChoice means that coalesce may return another stored value instead.
	isChoice bool
	// RowKey is the [Relation.Key] of its table, or nil if the value was not followed.
	RowKey []string
	// aggregates are those around the value, from the innermost.
	aggregates []aggregate
	// Written is nil unless this is a row as the statement has inserted or updated it.
	Written *Written
}

// IsExemptWithoutKey reports whether all users get the value if no key can be added for its row.
// Omitting it would break released programs that return it only to its owner.
func (r Read) IsExemptWithoutKey() bool {
	// Where the row is lost, as in a recursion, a part of the key is enough to fail closed.
	isLostWithPartOfKey := r.viewHasPartOfKey && !r.Row.isInView()
	return r.isChoice || r.viewLacksKey && !isLostWithPartOfKey
}

// IdentifiesRow reports whether the value is a part of [Read.RowKey].
func (r Read) IdentifiesRow() bool { return slices.Contains(r.RowKey, r.Origin) }

// IsInObjectOf reports whether a value is in the object that has a member, at any depth.
func (r Read) IsInObjectOf(member Read) bool {
	switch depth := len(member.Path); {
	case !r.isBelowParentOf(member):
		return false
	case depth == len(r.Path):
		return r.Object == member.Object
	default:
		return depth <= len(r.enclosing) && r.enclosing[depth-1] == member.Object
	}
}

func (r Read) isBelowParentOf(member Read) bool {
	parent := len(member.Path) - 1
	return parent >= 0 && parent < len(r.Path) && slices.Equal(r.Path[:parent], member.Path[:parent])
}

// Object identifies the expression that has built a JSON object.
type Object struct {
	in  *Statement
	pos int
}

// Reads returns what is behind each column that the database has described.
func (s *Statement) Reads(columns []sqltx.Column) (all [][]Read) {
	stored := sync.OnceValue(s.storedColumns)
	for i, c := range columns {
		reads := s.expandUnresolved(c, outputAt(s.outer.outputs, i, len(columns), s.fold(c.Name)).reads, stored)
		if s.dialect == sqltext.PostgreSQL && !holdsJSON(c.Type) { // SQLite's JSON is text.
			reads = flattened(reads)
		}
		isTraced := c.Origin == ""
		for n, r := range reads {
			reads[n].RowID = r.rowID()
			reads[n].KeyPaths = r.keyPathsAmong(reads)
			if r.Table == c.Table && r.Origin == c.Origin && r.Form < Rearranged {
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
func (s *Statement) Calls() []string { return s.callsIn(s.withDefinitions(s.tokens)) }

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
		return s.fold(lowerASCII(t.Text))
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
	if len(name) > maxNameBytes {
		return strings.ToValidUTF8(name[:maxNameBytes], "")
	}
	return name
}

// maxNameBytes is the length to which PostgreSQL cuts a name.
const maxNameBytes = 63

func lowerASCII(name string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r - 'A' + 'a'
		}
		return r
	}, name)
}

func (s *Statement) textOf(ts tokens) string { return s.text[ts.at(0).Pos:ts.last().End()] }
