package query

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// search(title, body, $text) finds the rows that have a word beginning with each word of the text,
// so it serves while the user is still typing. The order can name its relevance.
//
// PostgreSQL gets a tsquery of prefixes, and SQLite a query of an FTS5 table that the application
// keeps in step with the rows. A text without words is true for all rows, and memory knows that.

const (
	// maxSearchWords and maxWordRunes bound a search. Leaving out the rest only finds more rows.
	maxSearchWords = 16
	maxWordRunes   = 64

	relevanceName = "relevance"

	// joiners are the characters at which PostgreSQL's parser does not end a word. It would keep
	// src/main.go and ann@example.com whole, read the 123 of ABC-123 as negative, and drop <div>.
	// So they become spaces, in text columns and in the search.
	joiners = "[-+./:<>@&~]"
)

var joinerPattern = regexp.MustCompile(joiners)

// search is a compiled call of search.
type search struct {
	param     string
	relevance []any // the fragments of an expression that is higher for better matches
}

// searchWords returns the words of what a user has typed. Each keeps its punctuation, so that the
// database splits it as it has split the documents.
func searchWords(text string) (words []string) {
	for word := range strings.FieldsSeq(text) {
		runes := []rune(word)
		runes = runes[:min(len(runes), maxWordRunes)]
		if slices.ContainsFunc(runes, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsNumber(r) }) {
			words = append(words, string(runes))
		}
	}
	return words[:min(len(words), maxSearchWords)]
}

var lexemeEscaper = strings.NewReplacer(`\`, `\\`, `'`, `''`)

// searchQuery returns the words of a text as quoted prefixes, in the syntax of a database. It is
// NULL if there are none.
func searchQuery(a arg, text string) row.Value {
	words := searchWords(text)
	if len(words) == 0 {
		return row.Value{}
	}
	separator := " & "
	for i, word := range words {
		if a.parted {
			word = joinerPattern.ReplaceAllString(word, " ")
		}
		switch a.typ.Engine {
		case row.PostgreSQL:
			words[i] = "'" + lexemeEscaper.Replace(word) + "':*"
		case row.SQLite:
			words[i] = `"` + strings.ReplaceAll(word, `"`, `""`) + `"*`
			separator = " "
		default:
			panic(sqldialect.Unknown(a.typ.Engine))
		}
	}
	return row.TextValue(strings.Join(words, separator))
}

// blankSearch reports whether an input has no words for the search that reads a parameter.
func (in values) blankSearch(param string) bool {
	var text string
	_ = json.Unmarshal(in[param], &text) // any other value is rejected with the input
	return len(searchWords(text)) == 0
}

// searchesNothing is blankSearch for what a client has given, before defaults are applied.
func (q *Query) searchesNothing(given values) bool {
	name := q.search.param
	at := slices.IndexFunc(q.params, func(p param) bool { return p.name == name })
	if given[name] == nil {
		given = values{name: q.params[at].spec.Default}
	}
	return given.blankSearch(name) && !strings.HasPrefix(name, actorPrefix)
}

// search compiles search(['name',] column, …, $text).
func (c *compiler) search(o syntax.Operand, not bool) *node {
	c.needsFullSyntax(o.Pos, "search", "use contains")
	args := c.resolveAll(o.Call.Args)
	name := ""
	if len(args) > 0 && args[0].Kind == syntax.IsString {
		name, args = args[0].Text, args[1:]
	}
	if len(args) < 2 || args[len(args)-1].Kind != syntax.IsParam {
		c.fail(o.Pos, "expected search(column, …, $text)")
	}
	var columns []int
	for _, a := range args[:len(args)-1] {
		if a.Kind != syntax.IsColumn || c.q.terms[a.Term].source == nil || c.q.terms[a.Term].source != c.q.terms[args[0].Term].source {
			c.fail(a.Pos, "search takes columns of one table, and then the text")
		}
		columns = append(columns, c.use(a))
	}
	text := c.param(args[len(args)-1], c.kind(row.Text), false)
	text.words = true
	var matches, relevance []any
	switch c.q.Table.Engine {
	case row.PostgreSQL:
		matches, relevance = c.searchPostgres(name, columns, text, o.Pos)
	case row.SQLite:
		matches, relevance = c.searchFTS5(name, columns, text, o.Pos)
	default:
		c.unknownEngine()
	}
	if c.q.search == nil && !not && c.depth == 0 && c.part == "where" {
		c.q.search = &search{param: text.param, relevance: relevance}
	}
	n := c.holds(c.addTerm("a search", c.kind(row.Bool), matches...), not)
	n.arg = text
	if !not {
		n.search = &PredicateSearch{Param: text.param}
		for _, column := range columns {
			n.search.Columns = append(n.search.Columns, c.q.terms[column].Name)
		}
	}
	return n
}

func (c *compiler) searchPostgres(config string, columns []int, text arg, pos int) (matches, relevance []any) {
	if config == "" {
		config = "simple" // stems do not begin with what the user has typed so far
	}
	literal := c.fragment(syntax.Operand{Kind: syntax.IsString, Text: config, Pos: pos}, c.kind(row.Text))
	notText := slices.IndexFunc(columns, func(column int) bool { return c.typ(column).Kind != row.Text })
	text.parted = notText < 0
	document := []any{columns[0]}
	switch {
	case len(columns) == 1 && c.typ(columns[0]).Name == "tsvector":
	case notText >= 0:
		c.fail(pos, "column %s is not text: search takes text columns, or one tsvector", c.q.terms[columns[notText]].Name)
	case len(columns) > 1:
		document = nil
		for i, column := range columns {
			document = append(document, strings.Repeat(" || ' ' || ", bit(i > 0)), "coalesce(", column, ", '')")
		}
	}
	if text.parted {
		document = slices.Concat([]any{"to_tsvector(", literal, ", regexp_replace("}, document, []any{", '" + joiners + "', ' ', 'g'))"})
	}
	query := []any{"to_tsquery(", literal, ", ", text, ")"}
	matches = slices.Concat([]any{"("}, document, []any{" @@ "}, query, []any{")"})
	// The last argument divides by the logarithm of the document's length.
	relevance = slices.Concat([]any{"coalesce(ts_rank("}, document, []any{", "}, query, []any{", 1), 0)"})
	return matches, relevance
}

// searchFTS5 ranks by the density of the matches in a row's best fragment. FTS5's own rank depends
// on all rows of the table, so hidden rows would change it, and without a change of the result.
func (c *compiler) searchFTS5(table string, columns []int, text arg, pos int) (matches, relevance []any) {
	src := c.q.terms[columns[0]].source
	if table == "" {
		table = src.table.Table + "_fts"
	}
	var names []string
	for _, column := range columns {
		names = append(names, sqltext.Quote(c.q.terms[column].Name))
	}
	fts := sqltext.Quote(table)
	ftsKey := c.ftsKey(src.table, fts, names, pos)
	key := c.use(syntax.Operand{Term: src.base + src.table.Key[0]})
	collate := src.table.ExactKey.Collate(src.table.Key[0])
	filter := c.fragment(syntax.Operand{Kind: syntax.IsString, Text: "{" + strings.Join(names, " ") + "} : (", Pos: pos}, c.kind(row.Text))
	found := []any{" FROM " + fts + " WHERE " + fts + " MATCH ", filter, " || ", text, " || ')'"}
	matches = slices.Concat([]any{"(", key, collate + " IN (SELECT " + ftsKey}, found, []any{"))"})
	// The matches are found once for the statement, and not for each row.
	relevance = slices.Concat(
		[]any{"coalesce((WITH _m(k, s) AS MATERIALIZED (SELECT " + ftsKey + ", snippet(" + fts + ", -1, char(1), '', '', 64)"}, found,
		[]any{") SELECT 1 - 1.0 * length(replace(s, char(1), '')) / length(s) FROM _m WHERE k = ", key, "), 0)"})
	return matches, relevance
}

// ftsKey checks an FTS5 table, and returns its column that holds the key of the searched table:
// the one of the same name, or else its rowid.
func (c *compiler) ftsKey(t *row.Table, fts string, columns []string, pos int) string {
	if len(t.Key) != 1 || c.catalog.Analyze == nil {
		c.fail(pos, "search needs a table whose primary key is one column")
	}
	has := func(columns ...string) error {
		_, err := (&statement{compiler: c}).analyze([]any{fmt.Sprintf("SELECT %s.%s FROM %[1]s WHERE %[1]s MATCH 'a'", fts, strings.Join(columns, ", "+fts+"."))})
		return err
	}
	if err := has(columns...); err != nil {
		c.fail(pos, "on SQLite, search needs an FTS5 table %s with the columns %s: %v", fts, strings.Join(columns, ", "), err)
	}
	key := t.Columns[t.Key[0]]
	switch {
	case has(sqltext.Quote(key.Name)) == nil:
		return sqltext.Quote(key.Name)
	case key.Type.Kind != row.Int:
		c.fail(pos, "the key %s is no integer, so the FTS5 table %s needs a column for it: %[1]s UNINDEXED", key.Name, fts)
	}
	return "rowid"
}

// isRelevance reports whether an item of an order names the relevance of the query's search.
func (c *compiler) isRelevance(o syntax.Operand) bool {
	return o.Table == "" && strings.EqualFold(o.Text, relevanceName) && findColumn(c.q.Table, o) < 0
}

// relevanceTerm returns the term by which an order ranks the rows.
func (c *compiler) relevanceTerm(pos int) (int, error) {
	q := c.q
	if q.search == nil || c.nested != nil {
		return -1, &SyntaxError{"order", pos + 1, "relevance needs a search(column, $text) in the query's where"}
	}
	if q.relevance == 0 {
		q.relevance = c.addTerm(relevanceName, c.kind(row.Float), q.search.relevance...)
	}
	return q.relevance, nil
}

// Search tells which changed rows cannot be in a result, because they lack the words of its search.
type Search struct {
	param  string
	misses *Nested
}

// planSearch returns [Facts.Search].
func (q *Query) planSearch() *Search {
	if q.search == nil {
		return nil
	}
	name := q.search.param
	searches := func(n *node) bool { return n.search != nil && n.arg.param == name }
	// A text that has words is not NULL, as it may be in $text IS NULL OR search(title, $text).
	if !q.where.requires(func(n *node) bool { return searches(n) || n.op == opParamNull && n.arg.param == name }) {
		return nil
	}
	misses := &Nested{Name: q.Definition.Name, Kind: "many", Parent: q.Table.Key, parent: q}
	var tests []*node
	var key row.Mask
	for _, k := range q.Table.Key {
		tests = append(tests, equalsParent(k, q.Table.Columns[k].Type, q.Table.Columns[k]))
		key = key.With(k)
	}
	q.where.everyLeaf(func(n *node) bool {
		if searches(n) {
			fails := *n
			fails.op = n.op.negated()
			tests = append(tests, &fails)
		}
		return true
	})
	misses.Query = &Query{
		Definition: Definition{Name: q.Definition.Name}, Table: q.Table, Reads: key, sparse: true,
		where: conjunction(tests), order: totalOrder(q.Table, nil), terms: q.terms, sources: q.sources,
	}
	return &Search{param: name, misses: misses}
}

// HasWords reports whether the search of an input can fail.
func (s *Search) HasWords(input string) bool {
	in, err := Input{Text: input}.values()
	return err == nil && !in.blankSearch(s.param)
}

// Misses returns a query that selects the key of a row if its stored version does not match the
// search of an input.
func (s *Search) Misses(input string, r row.Row) (*Bound, error) {
	return s.misses.Bind(&Bound{Input: Input{Text: input}}, r)
}

// ranks reports whether an order has the relevance among its keys.
func (q *Query) ranks(order []row.OrderKey) bool {
	return q.relevance > 0 && slices.ContainsFunc(order, func(k row.OrderKey) bool { return k.Column == q.relevance })
}

// withoutRelevance returns an order as it is while the search has no words.
func (q *Query) withoutRelevance(order []row.OrderKey) []row.OrderKey {
	return slices.DeleteFunc(slices.Clone(order), func(k row.OrderKey) bool { return q.relevance > 0 && k.Column == q.relevance })
}
