package query

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/query/syntax"
)

// Catalog resolves the tables, entities and rules that a definition names.
type Catalog struct {
	// Table describes a table of a subquery. [CompileWith] wraps its error.
	Table func(row.Name) (*row.Table, error)
	// Schema is that of unqualified tables in subqueries. Empty means public, or main.
	Schema string
	// Entities are what VISIBLE, WRITABLE and includes can name.
	Entities map[string]Visibility
	Rules    map[string]Rule
	Sets     map[string]Set
	// Analyze describes a SELECT. It is nil if the database cannot.
	Analyze func(sql string) (*sqlinfo.Select, error)
	// ForeignKeys returns those that a table declares. Nil means that none has any.
	ForeignKeys func(row.Name) ([]sqlinfo.ForeignKey, error)

	Environment
}

// Visibility says which rows and columns an entity shows.
type Visibility struct {
	From, Visible string
	// Write, Update and UpdateCheck are the entity's rules of these names, for IN WRITABLE.
	Write, Update, UpdateCheck string
	// Policy means that the entity also has a policy, which SQL cannot apply.
	Policy bool
	// RowSecurity means that PostgreSQL's policies decide about its rows as well.
	RowSecurity bool
	// Columns are those that it shows. Nil means all but the secret ones. Hide has those that the
	// user has left out, in place of listing the others.
	Columns, Hide []string
	// Implicit is as in [Definition].
	Implicit bool
}

// Restriction returns a rule, or "" if it is blank or only TRUE. So a table that is open on purpose
// needs no shadow in a sql query, and its results are not prepared for revocations.
func Restriction(rule string) string {
	if trimmed := strings.TrimSpace(rule); trimmed == "" || strings.EqualFold(trimmed, "true") {
		return ""
	}
	return rule
}

// Narrow returns v with only the columns that a role has been granted. Nil grants all.
func (v Visibility) Narrow(granted []string) Visibility {
	v.Implicit = v.Implicit || v.Columns == nil && granted != nil
	v.Columns = NarrowColumns(v.Columns, granted)
	return v
}

// Shown returns the columns of the entity's table that clients may see.
func (v Visibility) Shown(t *row.Table) (names []string) {
	for i, c := range t.Columns {
		isChosen := (v.Columns == nil || slices.Contains(v.Columns, c.Name)) && !slices.Contains(v.Hide, c.Name)
		if slices.Contains(t.Key, i) || isChosen && !v.omitsSecret(c) {
			names = append(names, c.Name)
		}
	}
	return names
}

// Rule is a named condition, called like a function: member(project_id, 'owner').
type Rule struct {
	Name string
	// Args name the arguments, which Where reads as $name. A rule sees only its arguments, $actor
	// and the tables of its own subqueries.
	Args  []string
	Where string
	// Accept has the codes of the findings that do not refuse this declaration.
	Accept []string
}

// Check checks the names and the syntax of a rule.
func (r Rule) Check() error {
	for i, name := range append([]string{r.Name}, r.Args...) {
		if name == "" || digit(name[0]) || strings.ContainsFunc(name, func(r rune) bool { return r >= 0x80 || !wordByte(byte(r)) }) {
			return fmt.Errorf("%w: %q: a name consists of letters, digits and _", ErrDefinition, name)
		}
		if i > 0 && (name == "actor" || name == "now" || slices.Contains(r.Args[i:], name)) {
			return fmt.Errorf("%w: argument %q is reserved or repeated", ErrDefinition, name)
		}
	}
	if name := strings.ToLower(r.Name); syntax.IsReserved(name) || name == "array" || syntax.FunctionNamed(name).Reserved {
		return fmt.Errorf("%w: %q is a keyword or a function", ErrDefinition, r.Name)
	}
	_, err := parseWhere("where", r.Where)
	return err
}

// tableError is a failure of [Catalog.Table], which may be temporary.
type tableError struct{ error }

func (e tableError) Unwrap() error { return e.error }

// table describes a table. An unquoted name is tried as it is written, then in lower case.
func (c *compiler) table(name string, bare bool, pos int) *row.Table {
	if c.catalog.Table == nil {
		c.fail(pos, "a subquery needs a catalog: use CompileWith")
	}
	engine := c.q.Table.Engine
	t, err := c.catalog.Table(row.ParseName(engine, name))
	if lower := strings.ToLower(name); err != nil && bare && lower != name {
		if t, err := c.catalog.Table(row.ParseName(engine, lower)); err == nil {
			return t
		}
	}
	if err != nil {
		panic(tableError{fmt.Errorf("%s at %d: %w", c.part, pos+1, err)})
	}
	return t
}

// expand compiles the text of a rule or an entity in a scope of its own.
func (c *compiler) expand(label, text string, in *scope, not bool, pos int) *node {
	if i := slices.Index(c.expanding, label); i >= 0 {
		c.fail(pos, "cycle: %s -> %s; select from the table instead", strings.Join(c.expanding[i:], " -> "), label)
	}
	if len(c.expanding) == maxExpansions*c.scale() {
		c.fail(pos, "more than %d levels of rules and entities", maxExpansions*c.scale())
	}
	defer c.countOnce(label)()
	outer := c.scope
	c.scope, c.expanding = in, append(c.expanding, label)
	n, err := c.condition(text, not)
	c.scope, c.expanding = outer, c.expanding[:len(c.expanding)-1]
	if at, ok := err.(*SyntaxError); ok {
		c.fail(pos, "%s at %d: %s", label, at.Pos, at.Text)
	} else if err != nil {
		panic(err)
	}
	return n
}

// countOnce begins an expansion. If the label has been expanded before, the tables that are added
// until the call of end do not count toward [maxSources].
func (c *compiler) countOnce(label string) (end func()) {
	if !slices.Contains(c.expanded, label) {
		c.expanded = append(c.expanded, label)
		return func() {}
	}
	before, wasInRepetition := c.countedSources(), c.inRepetition
	c.inRepetition = true
	return func() {
		c.inRepetition = wasInRepetition
		c.repeatedSources += c.countedSources() - before
	}
}

// checkRoomForSource fails if the condition has as many tables as it may.
func (c *compiler) checkRoomForSource(pos int) {
	if most := maxSources * c.scale(); !c.inRepetition && c.countedSources() > most {
		c.fail(pos, "more than %d tables in subqueries, with those of rules, entities and sets", most)
	}
	if most := (maxSources + maxRepeatedSources) * c.scale(); len(c.q.sources)-c.joinSources > most {
		c.fail(pos, "more than %d tables in subqueries, when each use of a rule or an entity is counted", most)
	}
}

// rule compiles the call of a rule. It returns nil if the operand is none.
func (c *compiler) rule(o syntax.Operand, not bool) *node {
	if o.Calls(Evaluated) {
		return c.evaluatedByDatabase(o)
	}
	if o.Calls(Unread) {
		return c.unreadByRole(o)
	}
	if o.Calls(sameKeyCall) {
		return c.sameKey(o, not)
	}
	if o.Calls(relatedCall) {
		return c.related(o, not)
	}
	r, ok := c.catalog.Rules[o.Text]
	if o.Call == nil || !ok {
		return nil
	}
	if len(o.Call.Args) != len(r.Args) {
		c.fail(o.Pos, "expected %s(%s)", r.Name, strings.Join(r.Args, ", "))
	}
	in := &scope{args: map[string]syntax.Operand{}}
	for i, name := range r.Args {
		in.args[name] = c.resolve(o.Call.Args[i])
	}
	return c.expand("rule "+r.Name, r.Where, in, not, o.Pos)
}
