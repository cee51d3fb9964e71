package lineage

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// block is one SELECT, INSERT, UPDATE, DELETE, MERGE or set operation of a statement.
type block struct {
	// tokens include its WITH, and body does not.
	tokens, body tokens
	parent       *block
	// name is the one that WITH gives it, and with has the blocks of its own WITH.
	name string
	with []*block
	// mentions counts the sources that read it by its name.
	mentions int
	// define is set for the placeholder of a definition of WITH that is not parsed yet.
	define func()

	sources []*source
	// aliases add no columns to a star. They are the old and new of PostgreSQL 18, the u of
	// USING (…) AS u, and the tables of SQLite's (a JOIN b) AS j.
	aliases []*source
	// joined are the columns of all sources, in the order of a star.
	joined []output
	// mergesColumns means that it has USING or a natural join.
	mergesColumns bool
	// nestsJoins means that it has a JOIN b JOIN c ON … ON …, so the order of joined may be wrong.
	nestsJoins     bool
	joinConditions []joinCondition

	list    tokens // of SELECT or RETURNING
	stars   []star
	outputs []output
}

var (
	verbs         = strings.Fields("select with values table insert replace update delete merge")
	setOperations = strings.Fields("union intersect except")
	afterBranches = strings.Fields("order limit offset fetch for")
	afterFrom     = slices.Concat(afterBranches, strings.Fields("where group having window returning"))
)

func (s *Statement) parseBlock(ts tokens, parent *block) *block {
	b := &block{tokens: ts, parent: parent}
	b.body = s.parseWith(b, ts)
	switch body := b.body; {
	case body.beginWith("insert", "replace", "update", "delete", "merge"):
		s.parseWrite(b, body)
	case body.beginWith("("), len(body.before(afterBranches...).after(setOperations...)) > 0:
		s.parseBranches(b, body.before(afterBranches...))
	case body.beginWith("select"):
		s.parseSelect(b, body[1:])
	case body.beginWith("values"):
		s.parseValues(b, body[1:].before(afterBranches...))
	}
	s.parseList(b)
	s.markErasableKeys(b)
	s.noteConditions(b)
	if len(ts) > 0 && s.blocks[ts[0].Pos] == nil { // A first branch begins at the same token.
		s.blocks[ts[0].Pos] = b
	}
	s.parseConditions(b)
	s.findWholeRows(b)
	return b
}

// parseConditions notes which blocks of WITH the remaining subqueries read. Their values reach no
// list, so their tables are not described.
func (s *Statement) parseConditions(b *block) {
	defer func(catalog *Catalog) { s.catalog = catalog }(s.catalog)
	s.catalog = nil
	for i, t := range b.body {
		if isAny(t, "select", "with") && b.body.at(i-1).Is("(") && s.blocks[t.Pos] == nil {
			s.parseBlock(b.body[i:].before(")"), b)
		}
	}
}

// parseBranches takes the operands of set operations, or a single one in parentheses.
func (s *Statement) parseBranches(b *block, ts tokens) {
	var returned [][]output
	for isReturned := true; len(ts) > 0; ts = ts.after(setOperations...) {
		branch := ts.before(setOperations...).skipAny("all", "distinct")
		if branch.beginWith("(") {
			branch, _ = branch.cutParentheses()
		}
		from := s.subquerySource(branchSource, s.parseBlock(branch, b))
		b.sources = append(b.sources, from)
		if isReturned {
			returned = append(returned, from.outputs)
		}
		isReturned = ts.at(ts.index(setOperations...)).Is("union")
	}
	b.outputs = united(returned)
}

func (s *Statement) parseValues(b *block, ts tokens) {
	for _, list := range ts.split(",") {
		values, _ := list.cutParentheses()
		for i, value := range values.split(",") {
			if i == len(b.outputs) {
				b.outputs = append(b.outputs, output{name: "column" + strconv.Itoa(i+1)})
			}
			b.outputs[i].reads = bounded(append(b.outputs[i].reads, rearranged(s.readsIn(b, value))...))
		}
	}
}

func (s *Statement) parseSelect(b *block, ts tokens) {
	if ts.beginWith("distinct") && ts.at(1).Is("on") {
		_, ts = ts[2:].cutParentheses()
	}
	ts = ts.skipAny("distinct", "all").before(afterFrom...)
	b.list = ts.before("from")
	s.parseFrom(b, ts.after("from"))
}

func (s *Statement) parseWrite(b *block, ts tokens) {
	b.list = ts.after("returning").before("order", "limit")
	s.lastWrite = max(s.lastWrite, ts.before("returning").last().Pos)
	verb := ts[0]
	as := &assignments{replacesRows: isAny(verb, "delete", "merge", "replace")}
	ts = ts.before("returning").skip(1)
	if ts.beginWith("or") { // SQLite has UPDATE OR IGNORE.
		as.replacesRows = ts.at(1).Is("replace")
		ts = ts.skip(2)
	}
	ts = ts.skipAny("into", "from", "only")
	ts = slices.Concat(ts.cutParentheses()) // PostgreSQL allows ONLY (people).
	_, name, rest := ts.cutName()
	table := ts[:len(ts)-len(rest)]
	target := s.tableSource(table)
	target.alias, rest = cutAlias(name, rest, afterTarget)
	target.hasAlias = target.alias != name
	s.understood[name.Pos] = true
	as.table = s.nameOf(name)
	as.alias = s.nameOf(target.alias)
	var others tokens
	switch {
	case verb.Is("update"):
		as.set = s.parseSet(rest.after("set"))
		others = rest.after("from")
	case isAny(verb, "delete", "merge"):
		others = rest.after("using").before("when")
	default:
		s.parseInsert(b, as, rest)
	}
	s.writes = append(s.writes, as)
	if !verb.Is("delete") {
		s.markWritten(target, as)
	}
	s.parseFrom(b, others.before(afterFrom...))
	switch {
	case s.dialect == sqltext.SQLite: // Its RETURNING sees only the target, and not by an alias.
		target.alias = name
		b.sources = []*source{target}
		b.joined = target.outputs
		return
	case verb.Is("merge"):
		b.sources = append(b.sources, target)
		b.joined = slices.Concat(b.joined, target.outputs)
	default:
		b.sources = slices.Insert(b.sources, 0, target)
		b.joined = slices.Concat(target.outputs, b.joined)
	}
	s.parseVersions(b, table, as)
}

// parseVersions adds the old and the new row, and takes WITH (OLD AS o, NEW AS n) out of the list.
func (s *Statement) parseVersions(b *block, table tokens, as *assignments) {
	var renames tokens
	if b.list.beginWith("with") {
		renames, b.list = b.list[1:].cutParentheses()
	}
	for _, version := range []string{"old", "new"} {
		from := s.tableSource(table)
		if version == "new" {
			s.markWritten(from, as)
		}
		if alias := renames.after(version).at(1); isName(alias) {
			from.alias = alias
			b.aliases = slices.Insert(b.aliases, 0, from) // It hides a default name that it equals.
			continue
		}
		from.alias = sqltext.Token{Kind: sqltext.Word, Raw: version, Text: version}
		b.aliases = append(b.aliases, from)
	}
	for _, t := range renames {
		s.understood[t.Pos] = true
	}
}

func (b *block) isGrouped() bool { return b.body.beginWith("select") && len(b.body.after("group")) > 0 }

// isSelect is false for a set operation.
func (b *block) isSelect() bool { return b.body.beginWith("select") && len(b.list) > 0 }

func (b *block) withClause() tokens { return b.tokens[:len(b.tokens)-len(b.body)] }

// fromAndWhere returns the clauses that find the rows of a SELECT.
func (b *block) fromAndWhere() tokens {
	clauses := b.body[slices.Index(b.body, b.list.last())+1:]
	return clauses.before(afterBranches...).before("group", "having", "window")
}
