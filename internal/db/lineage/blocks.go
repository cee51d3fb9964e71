package lineage

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// block is one SELECT, INSERT, UPDATE, DELETE or MERGE of a statement.
type block struct {
	tokens tokens
	parent *block
	// name is the one that WITH gives it, and with has the blocks of its own WITH.
	name string
	with []*block
	// isTable means that it stands in FROM or WITH, and not in an expression or an INSERT.
	isTable bool
	// comparesRows means that it has DISTINCT, a set operation or a natural join.
	comparesRows bool

	sources []*source
	// versions are the old and new of PostgreSQL 18, which only a qualified name finds.
	versions []*source
	list     tokens // of SELECT or RETURNING
	outputs  []output
}

// source is a table or a subquery that a block reads.
type source struct {
	position int
	alias    sqltext.Token // or else its name
	outputs  []output
	// Either table or block is set, unless the source is a function or has an unknown form.
	table string
	block *block
	// assigns is nil unless the block writes this table.
	assigns *assignments
	// isScalar marks a subquery that is an item of a list.
	isScalar bool
	// isExpanded means that a star takes all of its columns.
	isExpanded bool
}

var (
	setOperations = strings.Fields("union intersect except")
	afterFrom     = slices.Concat(setOperations, strings.Fields("where group having window order limit offset fetch for returning"))
	afterTable    = strings.Fields(`set where returning using on inner left right full cross natural tablesample
		values select table default overriding with indexed not`)
)

func (s *Statement) parseBlock(ts tokens, parent *block) *block {
	b := &block{tokens: ts, parent: parent}
	if len(ts) == 0 {
		b.outputs = unknownOutputs()
		return b
	}
	s.blocks[ts[0].Pos] = b
	body := s.parseWith(b, ts)
	switch {
	case body.beginWith("select"):
		s.parseSelect(b, body[1:])
	case body.beginWith("insert", "replace", "update", "delete", "merge"):
		s.parseWrite(b, body)
	}
	s.parseList(b)
	if len(body.after(setOperations...)) > 0 && body.beginWith("select") {
		b.comparesRows = true
		b.outputs = unknownOutputs()
	}
	for i, t := range body { // The subqueries of expressions may read the blocks of WITH too.
		if isAny(t, "select", "with") && body.at(i-1).Is("(") && s.blocks[t.Pos] == nil {
			s.parseBlock(body[i:].before(")"), b)
		}
	}
	return b
}

// parseWith returns what follows the WITH clause.
func (s *Statement) parseWith(b *block, ts tokens) tokens {
	for ts.beginWith("with", ",") {
		ts = ts[1:].skipAny("recursive")
		name := ts.at(0)
		columns, rest := ts.skip(1).cutParentheses()
		body, rest := rest.skipAny("as", "not", "materialized").cutParentheses()
		named := s.parseBlock(body, b)
		named.name = s.nameOf(name)
		named.isTable = true
		named.outputs = s.renamed(named.outputs, columns)
		b.with = append(b.with, named)
		s.understood[name.Pos] = true
		ts = rest.skip(rest.index(",", "select", "insert", "replace", "update", "delete", "merge"))
	}
	return ts
}

func (s *Statement) parseSelect(b *block, ts tokens) {
	if ts.beginWith("distinct") && ts.at(1).Is("on") {
		_, ts = ts[2:].cutParentheses()
	}
	b.comparesRows = ts.beginWith("distinct")
	ts = ts.skipAny("distinct", "all").before(afterFrom...)
	b.list = ts.before("from")
	s.parseFrom(b, ts.after("from"))
}

func (s *Statement) parseWrite(b *block, ts tokens) {
	b.list = ts.after("returning").before("order", "limit")
	verb := ts[0]
	ts = ts.before("returning").skip(1)
	if ts.beginWith("or") { // SQLite has UPDATE OR IGNORE.
		ts = ts.skip(2)
	}
	_, name, rest := ts.skipAny("into", "from", "only").cutName()
	alias, rest := cutAlias(name, rest)
	target := s.tableSource(name, alias)
	s.understood[name.Pos] = true
	b.sources = []*source{target}
	switch {
	case verb.Is("update"):
		target.assigns = &assignments{alias: s.nameOf(alias), set: s.parseSet(rest.after("set"))}
		s.parseFrom(b, rest.after("from").before(afterFrom...))
	case verb.Is("delete"):
		s.parseFrom(b, rest.after("using").before(afterFrom...))
	case verb.Is("merge"):
		s.parseFrom(b, rest.after("using").before("when"))
		b.sources = append(b.sources[1:], target) // Its star has the target last.
	default:
		target.assigns = s.parseInsert(b, rest)
	}
	if s.dialect == sqltext.SQLite { // Its RETURNING sees only the target, and not by an alias.
		target.alias = name
		b.sources = []*source{target}
		return
	}
	for _, version := range []string{"old", "new"} {
		b.versions = append(b.versions, s.tableSource(name, sqltext.Token{Kind: sqltext.Word, Raw: version, Text: version}))
	}
	b.versions[1].assigns = target.assigns
}

func (s *Statement) parseFrom(b *block, ts tokens) {
	b.comparesRows = b.comparesRows || ts.contain("natural")
	for _, item := range ts.split(",", "join") {
		item = item.skipAny("lateral", "only")
		if inside, _ := item.cutParentheses(); len(inside) > 0 && !inside.beginWith("select", "with", "values", "table") {
			s.parseFrom(b, inside)
			continue
		}
		b.sources = append(b.sources, s.parseSource(b, item))
	}
}

func (s *Statement) parseSource(b *block, item tokens) *source {
	from := &source{position: item.at(0).Pos, outputs: unknownOutputs()}
	schema, name, rest := item.cutName()
	switch named := b.findNamed(s.nameOf(name)); {
	case item.beginWith("("):
		var inside tokens
		inside, rest = item.cutParentheses()
		from.block = s.parseBlock(inside, b)
		from.block.isTable = true
	case rest.beginWith("("): // It is a function.
		_, rest = rest.cutParentheses()
	case named != nil && !isName(schema):
		from.block = named
		s.understood[name.Pos] = true
	default:
		from = s.tableSource(name, name)
	}
	from.alias, rest = cutAlias(name, rest)
	if from.alias != name {
		s.understood[from.alias.Pos] = true
	}
	if from.block != nil {
		from.outputs = through(from, from.block.outputs)
	}
	columns, _ := rest.cutParentheses()
	from.outputs = s.renamed(from.outputs, columns)
	return from
}

func (s *Statement) tableSource(name, alias sqltext.Token) *source {
	from := &source{position: name.Pos, alias: alias, table: s.nameOf(name)}
	from.outputs = []output{{isStar: true, routes: []route{{row: Row{from}}}}}
	return from
}

// cutAlias returns the name itself if no alias follows it.
func cutAlias(name sqltext.Token, ts tokens) (alias sqltext.Token, rest tokens) {
	switch ts = ts.skipAny("*"); {
	case ts.beginWith("as"):
		return ts.at(1), ts.skip(2)
	case isName(ts.at(0)) && !ts.beginWith(afterTable...):
		return ts[0], ts[1:]
	}
	return name, ts
}

// findNamed returns the block that an enclosing WITH has defined so far, or nil.
func (b *block) findNamed(name string) *block {
	for ; b != nil; b = b.parent {
		if i := slices.IndexFunc(b.with, func(named *block) bool { return named.name == name }); i >= 0 {
			return b.with[i]
		}
	}
	return nil
}
