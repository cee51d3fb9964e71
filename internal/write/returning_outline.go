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
	table sqltext.Tokens
	// alias is the name by which the statement refers to that table.
	alias sqltext.Token
	// returned is the list after RETURNING.
	returned sqltext.Tokens
	// joins means that the list can refer to other tables too.
	joins bool
	// writesInWith means that a WITH clause has writes of its own.
	writesInWith bool
	// removesRows means that stored rows may be deleted, or replaced as a whole.
	removesRows bool

	inserts  bool
	columns  []string           // of an INSERT; nil if it lists none
	rows     [][]sqltext.Tokens // of VALUES, or the list of a SELECT
	conflict []string           // the columns of ON CONFLICT
	// set has the expression for each updated column. It is nil if the statement updates nothing.
	set map[string]sqltext.Tokens
}

var writeVerbs = []string{"insert", "replace", "update", "delete", "merge"}

func outlineOf(text string, dialect sqltext.Dialect) *outline {
	o := &outline{text: text, dialect: dialect}
	p := sqltext.Significant(text, dialect).Skip(";").Before(";")
	start := 0
	if p.At(0).Is("with") {
		start = len(p.Before(writeVerbs...))
	}
	for i, t := range p[:start] {
		isFunction := p.At(i + 1).Is("(")
		o.writesInWith = o.writesInWith || t.IsAny(writeVerbs...) && p.At(i-1).IsAny("(", ")") && !isFunction
	}
	verb := p.At(start)
	// In PostgreSQL the verbs can also be names, as of a WITH clause or a column.
	isVerb := start == 0 || p.At(start-1).Is(")") && !p[:start].Contains("select", "values", "table")
	if !verb.IsAny(writeVerbs...) || !isVerb {
		return o
	}
	p = p[start+1:]
	o.removesRows = verb.IsAny("replace", "delete", "merge")
	if p.At(0).Is("or") {
		o.removesRows = p.At(1).Is("replace")
		p = p.From(2)
	}
	p = o.readTable(p.Skip("into", "from", "only"))
	o.returned = p.After("returning").Before("order", "limit")
	p = p.Before("returning")
	switch {
	case verb.IsAny("insert", "replace"):
		o.readInsert(p)
	case verb.Is("update"):
		o.joins = p.Contains("from")
		o.readSet(p.After("set"))
	default:
		o.joins = p.Contains("using")
	}
	return o
}

func (o *outline) nameOf(t sqltext.Token) string { return foldedName(t, o.dialect) }

// readTable returns what follows the written table and its alias.
func (o *outline) readTable(p sqltext.Tokens) sqltext.Tokens {
	o.table, p = cutName(p)
	o.alias = o.table[len(o.table)-1]
	p = p.Skip("*")
	isClause := p.At(0).IsAny("set", "where", "using", "returning", "values", "select", "with", "default", "overriding", "table")
	switch {
	case p.At(0).Is("as"):
		o.alias = p.At(1)
		return p.From(2)
	case p.At(0).IsName() && !isClause && o.dialect == sqltext.PostgreSQL:
		o.alias = p[0]
		return p[1:]
	}
	return p
}

func (o *outline) readSet(p sqltext.Tokens) {
	o.set = map[string]sqltext.Tokens{}
	for _, item := range p.Before("from", "where").Items() {
		names, rest := item.CutParentheses()
		values, _ := rest.Skip("=", "row").CutParentheses()
		if names == nil {
			names, values = item, item.After("=")
		}
		for _, name := range names.Before("=").Items() {
			column := o.nameOf(name.At(0))
			o.set[column] = values.Before(",")
			if item.At(1).Is("[") || item.At(1).Is(".") || values.At(0).IsAny("select", "with") {
				o.set[column] = nil // The value of the column as a whole is unknown.
			} else {
				values = values.After(",")
			}
		}
	}
}

func (o *outline) readInsert(p sqltext.Tokens) {
	o.inserts = true
	if columns, rest := p.CutParentheses(); !columns.At(0).IsAny("select", "with", "values", "table", "(") {
		o.columns = o.namesIn(columns)
		p = rest
	}
	conflict, _ := p.After("conflict").CutParentheses()
	o.conflict = o.namesIn(conflict)
	if update := p.After("do").After("set"); len(update) > 0 {
		o.readSet(update)
		if update.Contains("conflict") { // SQLite allows several ON CONFLICT.
			o.removesRows = true
			return
		}
	}
	switch {
	case p.Contains("union", "except", "intersect"):
	case p.At(0).Is("values"):
		for _, list := range p[1:].Before("on").Items() {
			values, _ := list.CutParentheses()
			o.rows = append(o.rows, values.Items())
		}
	case p.At(0).Is("select"):
		items := p[1:].Before("from", "where", "on").Items()
		if !slices.ContainsFunc(items, func(item sqltext.Tokens) bool { return item.At(len(item) - 1).Is("*") }) {
			o.rows = [][]sqltext.Tokens{items}
		}
	}
}

// namesIn returns the items of a list that are bare names.
func (o *outline) namesIn(list sqltext.Tokens) (names []string) {
	for _, item := range list.Items() {
		name := ""
		if len(item) == 1 {
			name = o.nameOf(item[0])
		}
		names = append(names, name)
	}
	return names
}

// writes reports whether the statement writes a table of some name, in any schema.
func (o *outline) writes(table string) bool { return o.table.At(len(o.table) - 1).Names(table) }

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

func soleParam(expression sqltext.Tokens) string {
	rest := slices.DeleteFunc(withoutTypes(expression), func(t sqltext.Token) bool { return t.IsAny("(", ")") })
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
	expression := withoutTypes(o.set[column])
	for i, t := range expression {
		var isKnown bool
		switch next := expression.At(i + 1); {
		case t.Kind == sqltext.Param:
			isKnown = !isUnknownToClient(t.Text) || t.Text == now
		case !t.IsName(), t.IsAny(plainKeywords...):
			isKnown = true
		case next.Is("("):
			isKnown = t.IsAny(plainFunctions...)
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
