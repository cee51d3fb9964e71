package write

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// outline is the outermost structure of a statement: which table it writes, what it stores there
// and what it returns. The database reports none of that. An outline does not validate SQL.
type outline struct {
	text    string
	dialect sqltext.Dialect
	// table has the parts of the written table's name, and is nil unless the statement is a write.
	table phrase
	// alias is the name by which the statement refers to that table.
	alias sqltext.Token
	// returned is the list after RETURNING.
	returned phrase
	// joins means that the list can refer to other tables too.
	joins bool
	// writesInWith means that a WITH clause has writes of its own.
	writesInWith bool
	// removesRows means that stored rows may be deleted, or replaced as a whole.
	removesRows bool

	inserts  bool
	columns  []string   // of an INSERT; nil if it lists none
	rows     [][]phrase // of VALUES, or the list of a SELECT
	conflict []string   // the columns of ON CONFLICT
	// set has the expression for each updated column. It is nil if the statement updates nothing.
	set map[string]phrase
}

var writeVerbs = []string{"insert", "replace", "update", "delete", "merge"}

func outlineOf(text string, dialect sqltext.Dialect) *outline {
	o := &outline{text: text, dialect: dialect}
	p := phrase(sqltext.Significant(text, dialect)).skipAny(";").before(";")
	start := 0
	if p.at(0).Is("with") {
		start = p.index(writeVerbs...)
	}
	for i, t := range p[:start] {
		isFunction := p.at(i + 1).Is("(")
		o.writesInWith = o.writesInWith || isAny(t, writeVerbs...) && isAny(p.at(i-1), "(", ")") && !isFunction
	}
	verb := p.at(start)
	// In PostgreSQL the verbs can also be names, as of a WITH clause or a column.
	isVerb := start == 0 || p.at(start-1).Is(")") && !p[:start].has("select", "values", "table")
	if !isAny(verb, writeVerbs...) || !isVerb {
		return o
	}
	p = p[start+1:]
	o.removesRows = isAny(verb, "replace", "delete", "merge")
	if p.at(0).Is("or") {
		o.removesRows = p.at(1).Is("replace")
		p = p.skip(2)
	}
	p = o.readTable(p.skipAny("into", "from", "only"))
	o.returned = p.after("returning").before("order", "limit")
	p = p.before("returning")
	switch {
	case isAny(verb, "insert", "replace"):
		o.readInsert(p)
	case verb.Is("update"):
		o.joins = p.has("from")
		o.readSet(p.after("set"))
	default:
		o.joins = p.has("using")
	}
	return o
}

func (o *outline) nameOf(t sqltext.Token) string { return foldedName(t, o.dialect) }

// readTable returns what follows the written table and its alias.
func (o *outline) readTable(p phrase) phrase {
	o.table, p = p.cutName()
	o.alias = o.table[len(o.table)-1]
	p = p.skipAny("*")
	isClause := isAny(p.at(0), "set", "where", "using", "returning", "values", "select", "with", "default", "overriding", "table")
	switch {
	case p.at(0).Is("as"):
		o.alias = p.at(1)
		return p.skip(2)
	case isIdentifier(p.at(0)) && !isClause && o.dialect == sqltext.PostgreSQL:
		o.alias = p[0]
		return p[1:]
	}
	return p
}

func (o *outline) readSet(p phrase) {
	o.set = map[string]phrase{}
	for _, item := range p.before("from", "where").items() {
		names, rest := item.cutParentheses()
		values, _ := rest.skipAny("=", "row").cutParentheses()
		if names == nil {
			names, values = item, item.after("=")
		}
		for _, name := range names.before("=").items() {
			column := o.nameOf(name.at(0))
			o.set[column] = values.before(",")
			if item.at(1).Is("[") || item.at(1).Is(".") || isAny(values.at(0), "select", "with") {
				o.set[column] = nil // The value of the column as a whole is unknown.
			} else {
				values = values.after(",")
			}
		}
	}
}

func (o *outline) readInsert(p phrase) {
	o.inserts = true
	if columns, rest := p.cutParentheses(); !isAny(columns.at(0), "select", "with", "values", "table", "(") {
		o.columns = o.namesIn(columns)
		p = rest
	}
	conflict, _ := p.after("conflict").cutParentheses()
	o.conflict = o.namesIn(conflict)
	if update := p.after("do").after("set"); len(update) > 0 {
		o.readSet(update)
		if update.has("conflict") { // SQLite allows several ON CONFLICT.
			o.removesRows = true
			return
		}
	}
	switch {
	case p.has("union", "except", "intersect"):
	case p.at(0).Is("values"):
		for _, list := range p[1:].before("on").items() {
			values, _ := list.cutParentheses()
			o.rows = append(o.rows, values.items())
		}
	case p.at(0).Is("select"):
		items := p[1:].before("from", "where", "on").items()
		if !slices.ContainsFunc(items, func(item phrase) bool { return item.at(len(item) - 1).Is("*") }) {
			o.rows = [][]phrase{items}
		}
	}
}

// namesIn returns the items of a list that are bare names.
func (o *outline) namesIn(list phrase) (names []string) {
	for _, item := range list.items() {
		name := ""
		if len(item) == 1 {
			name = o.nameOf(item[0])
		}
		names = append(names, name)
	}
	return names
}

// writes reports whether the statement writes a table of some name, in any schema.
func (o *outline) writes(table string) bool { return o.table.at(len(o.table) - 1).Names(table) }

// folded is [outline.nameOf] for a name from the catalog.
func (o *outline) folded(column string) string {
	return o.nameOf(sqltext.Token{Kind: sqltext.QuotedName, Text: column})
}

// storedParams returns the parameters of which the statement always stores one in a column. To
// compare the column with any other parameter would confirm a guess. all has the table's columns.
func (o *outline) storedParams(column string, all []string) (params []string) {
	column = o.folded(column)
	listed := o.columns
	if listed == nil {
		listed = all
	}
	position := slices.Index(listed, column)
	if o.inserts && (o.rows == nil || position < 0) {
		return nil
	}
	for _, values := range o.rows {
		if len(values) != len(listed) {
			return nil
		}
		params = append(params, soleParam(values[position]))
	}
	updated, isAssigned := o.set[column]
	takesInserted := o.inserts && len(updated) == 3 && updated[0].Is("excluded") && o.nameOf(updated[2]) == column
	equalsInserted := takesInserted || !isAssigned && slices.Contains(o.conflict, column)
	if o.set != nil && !equalsInserted {
		params = append(params, soleParam(updated))
	}
	if slices.Contains(params, "") {
		return nil
	}
	return params
}

func soleParam(expression phrase) string {
	rest := slices.DeleteFunc(expression.withoutTypes(), func(t sqltext.Token) bool { return isAny(t, "(", ")") })
	if len(rest) == 1 && rest[0].Kind == sqltext.Param {
		return rest[0].Text
	}
	return ""
}

var (
	plainKeywords  = strings.Fields("not and or is null true false case when then else end current_timestamp current_date")
	plainFunctions = strings.Fields("coalesce nullif greatest least min max abs round lower upper trim now datetime unixepoch")
)

// followsFromOld reports whether the statement computes a column only from its old value,
// constants, the time and what the client knows, as SET done = NOT done does.
func (o *outline) followsFromOld(column string) bool {
	column = o.folded(column)
	expression := o.set[column].withoutTypes()
	for i, t := range expression {
		var isKnown bool
		switch next := expression.at(i + 1); {
		case t.Kind == sqltext.Param:
			isKnown = !isUnknownToClient(t.Text) || t.Text == now
		case !isIdentifier(t), isAny(t, plainKeywords...):
			isKnown = true
		case next.Is("("):
			isKnown = isAny(t, plainFunctions...)
		case next.Is("."):
			isKnown = o.nameOf(t) == o.nameOf(o.alias)
		default:
			isKnown = o.nameOf(t) == column
		}
		if !isKnown {
			return false
		}
	}
	return len(expression) > 0 && !o.removesRows
}

// isUnknownToClient is the opposite of [source.isKnownToClient] for a parameter of a statement.
func isUnknownToClient(param string) bool { return !isInput(param) && param != actorPrefix+"id" }

// withColumns returns the statement with more columns of the written table at the end of its
// result.
func (o *outline) withColumns(columns []string) string {
	qualifier := o.alias
	if o.dialect == sqltext.SQLite { // Its RETURNING does not know the alias.
		qualifier = o.table[len(o.table)-1]
	}
	var added strings.Builder
	for _, column := range columns {
		added.WriteString(", " + qualifier.Raw + "." + sqltext.Quote(column))
	}
	end := o.returned[len(o.returned)-1].End()
	return o.text[:end] + added.String() + o.text[end:]
}
