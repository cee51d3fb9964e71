package lineage

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// source is a table or a subquery that a block reads.
type source struct {
	kind     sourceKind
	number   int
	alias    sqltext.Token // or else its name
	hasAlias bool
	schema   string // of a table or a view
	outputs  []output
	isView   bool
	// block is nil unless the source is a subquery that may be rewritten.
	block *block
	// wholeRows are the mentions of its row that [rewrite.rebuildRow] can replace.
	wholeRows []tokens
	// guards are those around a scalar subquery, from the innermost.
	guards []guard
	// listed has the reads of the argument of json_each.
	listed []Read
	// isElementList is set for json_array_elements, whose unknown output is only the column value.
	isElementList bool
	joining       joining
}

type sourceKind uint8

const (
	fromSource sourceKind = iota
	scalarSource
	branchSource
	carriedSource // It stands for a row of an earlier step of a recursion.
)

// These words are no aliases, behind a table in FROM and behind the one that is written.
var (
	afterTable  = strings.Fields("where returning using on inner left right full cross natural tablesample indexed not")
	afterTarget = slices.Concat(afterTable, strings.Fields("set values select table default overriding with"))
)

func (s *Statement) newSource(kind sourceKind) *source {
	s.sources++
	return &source{kind: kind, number: s.sources, outputs: unresolvedOutputs()}
}

func (s *Statement) subquerySource(kind sourceKind, inner *block) *source {
	from := s.newSource(kind)
	from.block = inner
	from.outputs = through(from, inner.outputs)
	return from
}

func (s *Statement) tableSource(name tokens) *source {
	from := s.newSource(fromSource)
	if s.catalog == nil || len(name) == 0 {
		return from
	}
	relation := s.catalog.Relation(s.textOf(name))
	if relation.Columns == nil {
		return from
	}
	from.schema = relation.Columns[0].Table.Schema
	if schema, _, _ := name.cutName(); isName(schema) { // The columns of a partition name its parent.
		from.schema = s.nameOf(schema)
	}
	from.isView = relation.Definition != ""
	if from.isView {
		from.outputs = through(from, s.viewOutputs(name.last(), relation))
	} else {
		from.outputs = through(from, s.tableOutputs(relation))
	}
	return from
}

func (s *Statement) tableOutputs(table Relation) (outputs []output) {
	for _, c := range table.Columns {
		reads := []Read{{Column: c, Row: Row{}, RowKey: table.Key}}
		outputs = append(outputs, output{name: s.fold(c.Name), reads: reads, followsTable: true})
	}
	return outputs
}

// withDefinitions returns some tokens, followed by those of the views that they may read.
func (s *Statement) withDefinitions(ts tokens) tokens {
	all := slices.Clone(ts)
	for name, definition := range s.definitions {
		if slices.ContainsFunc(ts, func(t sqltext.Token) bool { return s.nameOf(t) == name }) {
			all = append(all, definition...)
		}
	}
	return all
}

// parseFrom adds sources to a block one by one, so that LATERAL finds the earlier ones.
func (s *Statement) parseFrom(b *block, ts tokens) {
	left := len(b.joined)
	firstSource := len(b.sources)
	for _, joins := range ts.split(",") {
		if s.dialect != sqltext.SQLite { // In SQLite, a comma binds as tightly as JOIN.
			left = len(b.joined)
			firstSource = len(b.sources)
		}
		var kind tokens // the words before JOIN
		for _, item := range joins.split("join") {
			right := len(b.joined)
			rightSource := len(b.sources)
			s.parseJoined(b, item.skipAny("only"))
			own, nextKind := cutJoinWords(item)
			restricted := noteJoin(kind, b.sources[firstSource:rightSource], b.sources[rightSource:])
			b.joinConditions = append(b.joinConditions, joinCondition{own.after("on"), restricted})
			using, afterUsing := item.after("using").cutParentheses()
			if kind.contain("natural") || len(using) > 0 {
				b.mergesColumns = true
				j := join{left: b.joined[left:right], right: b.joined[right:], keepsRight: kind.contain("right", "full")}
				j.shared = s.sharedNames(j, using)
				s.noteSharedColumns(b, j, restricted)
				b.joined = slices.Concat(b.joined[:left], j.merged(s.dialect))
				if afterUsing.beginWith("as") {
					s.aliasSharedColumns(b, afterUsing.at(1), b.joined[left:], j.shared)
				}
			}
			if len(item.after("on", "using").after("on", "using")) > 0 {
				b.nestsJoins = true
			}
			kind = nextKind
		}
	}
}

// aliasSharedColumns takes the u of USING (…) AS u.
func (s *Statement) aliasSharedColumns(b *block, alias sqltext.Token, merged []output, shared []string) {
	from := &source{alias: alias}
	for _, name := range shared {
		from.outputs = append(from.outputs, outputsNamed(merged, name)...)
	}
	b.aliases = append(b.aliases, from)
}

func (s *Statement) parseJoined(b *block, item tokens) {
	inside, rest := item.cutParentheses()
	alias, _ := cutAlias(sqltext.Token{}, rest, afterTable)
	if isJoin(inside) && !isName(alias) {
		s.parseFrom(b, inside)
		return
	}
	from := s.parseSource(b, item)
	b.sources = append(b.sources, from)
	b.joined = slices.Concat(b.joined, from.outputs)
}

func isJoin(ts tokens) bool {
	for ts.beginWith("(") && ts.index("join") == len(ts) {
		ts, _ = ts.cutParentheses()
	}
	return len(ts) > 0 && !ts.beginWith(verbs...)
}

func (s *Statement) parseSource(b *block, item tokens) (from *source) {
	isLateral := item.beginWith("lateral")
	item = item.skipAny("lateral")
	schema, name, rest := item.cutName()
	inside, afterParentheses := item.cutParentheses()
	switch {
	case isJoin(inside):
		from = s.aliasedJoin(b, inside)
		rest = afterParentheses
	case item.beginWith("(") && !isLateral:
		from = s.subquerySource(fromSource, s.parseWithoutSiblings(inside, b))
		rest = afterParentheses
	case item.beginWith("("):
		from = s.subquerySource(fromSource, s.parseBlock(inside, b))
		s.shortenOuterRows(b, from)
		rest = afterParentheses
	case rest.beginWith("("), name.Is("rows") && rest.beginWith("from"): // It is a function.
		from = s.newSource(fromSource)
		inside, rest = rest.skipAny("from").cutParentheses()
		alias, _ := cutAlias(name, rest.skipAny("with", "ordinality"), afterTable)
		s.describeFunction(b, from, s.nameOf(name), inside)
		if from.outputs[0].isUnknown {
			from.outputs[0].columns = s.functionColumns(b, s.nameOf(name), s.nameOf(alias), inside)
		}
		if rest.beginWith("with") {
			from.outputs = append(from.outputs, output{name: "ordinality"})
			rest = rest.skip(2)
		}
	case !isName(schema) && b.findNamed(s.nameOf(name)) != nil:
		from = s.namedSource(b, name)
	default:
		from = s.tableSource(item[:len(item)-len(rest)])
	}
	from.alias, rest = cutAlias(name, rest, afterTable)
	from.hasAlias = from.alias != name
	if from.hasAlias {
		s.understood[from.alias.Pos] = true
	}
	columns, _ := rest.cutParentheses()
	from.outputs = s.renamed(from.outputs, columns)
	return from
}

func (s *Statement) namedSource(b *block, name sqltext.Token) *source {
	b.findNamed(s.nameOf(name)).complete()
	named := b.findNamed(s.nameOf(name))
	if s == s.original {
		named.mentions++
	}
	s.understood[name.Pos] = named.tokens != nil // A recursive mention has none yet.
	return s.subquerySource(fromSource, named)
}

// parseWithoutSiblings parses a subquery that does not see the other sources of its block.
func (s *Statement) parseWithoutSiblings(ts tokens, b *block) *block {
	return s.parseBlock(ts, &block{parent: b.parent, with: b.with})
}

// aliasedJoin takes the inside of (a JOIN b) AS j, which passes on whole rows of its sources.
func (s *Statement) aliasedJoin(b *block, inside tokens) *source {
	inner := &block{parent: b}
	s.parseFrom(inner, inside)
	if s.dialect == sqltext.SQLite { // Its alias does not hide the inner ones.
		b.aliases = slices.Concat(b.aliases, inner.sources)
	}
	for _, t := range inside {
		delete(s.understood, t.Pos)
	}
	from := s.newSource(fromSource)
	from.outputs = through(from, inner.joined)
	return from
}

// cutAlias returns the name itself if no alias follows it.
func cutAlias(name sqltext.Token, ts tokens, keywords []string) (alias sqltext.Token, rest tokens) {
	ts = ts.skipAny("*")
	switch {
	case ts.beginWith("as") && ts.at(1).Is("("): // It only defines the columns of a function.
		return name, ts[1:]
	case ts.beginWith("as"):
		return ts.at(1), ts.skip(2)
	case isName(ts.at(0)) && !ts.beginWith(keywords...):
		return ts[0], ts[1:]
	}
	return name, ts
}
