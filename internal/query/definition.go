package query

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
)

var (
	// ErrDefinition means that a definition was refused. The author of the definition has to
	// correct it.
	ErrDefinition = errors.New("query: invalid definition")
	// ErrInput means that an input was refused. The client that sent it has to correct it.
	ErrInput = errors.New("query: invalid input")
)

// Bounds of what may be declared.
const (
	MaxLimit  = 10000
	MaxParams = 64
)

// Definition declares a query.
type Definition struct {
	// Name is the name by which clients ask for the query.
	Name string
	// From names the table. Compile receives the table itself and ignores From.
	From string
	// Where decides which rows belong to the result. Empty means all.
	Where string
	// Visible decides which of these rows a subscriber may see, by the attributes of the actor
	// ($actor.…). Empty means all.
	Visible string
	// EntityVisible is the Visible of the query's entity, if it has one. Both conditions must hold.
	EntityVisible string
	// Order is a list of columns: "created_at DESC NULLS LAST, title COLLATE \"C\"". It may also
	// name an include that is an aggregate, or a column of a one: "comments DESC, author.name".
	// With a search in Where, it may name relevance. The primary key is always added at the end.
	Order string
	// Limit bounds the result. Zero means no limit.
	Limit int
	// Columns are the columns that clients see, together with the primary key. Nil means all but
	// those with [row.Column.Secret].
	Columns []string
	// Implicit means that Columns comes from a role's grants, so it shows no secret column either.
	Implicit bool
	// SkipDropped ignores those of Columns that the table does not have.
	SkipDropped bool
	// Input declares parameters. A parameter that is not declared is required, and has the type of
	// the first column that it is compared with. Parameters that begin with $actor. come from the
	// actor, never from the input. They are NULL when the actor has no such attribute.
	Input map[string]Param
	// Every has the query read again at this interval, which is at least a second. Zero means a
	// minute if Where reads $now, the server's clock, and otherwise never.
	Every time.Duration
	// Orders are orders by name, of which the input order chooses one. Order is the default, and
	// may be one of these names.
	Orders map[string]string
	// Filter lists the columns that a client may test with the input filter, which narrows Where.
	// One of an include's rows is written "labels.id". The query needs an entity, and must show
	// them.
	Filter []string
	// Sort lists the names by which a client may sort with the input sort, which replaces Order.
	// Each is a shown column, or whatever else Order can name. With NULLS LAST after it, rows
	// without a value come last in both directions.
	Sort []string
	// Page replaces Limit by a window that the client grows and moves.
	Page Page
	// Include adds related rows and aggregates to each row, by name.
	Include map[string]Include
	// Entity names the entity whose Visible is EntityVisible. Includes that only inherit its
	// permissions need no check of their own.
	Entity string

	// Group and Values make the result one row for each group, or one total without Group. Values
	// maps names to count(*), or to count, sum, min or max of a column. Both may use only Columns.
	// Order and Limit apply to the groups.
	Group  []string
	Values map[string]string

	// SQL is any single SELECT, in place of From and its conditions. A table that has an entity
	// has only the rows and columns that the entity shows.
	SQL string
	// Key names the columns that identify a row of SQL. Nil means all, and rows may be equal.
	Key []string
	// Watch maps tables of SQL to conditions. Changes of other rows cause no read.
	Watch map[string]string
	// Entities chooses the entity for tables of SQL that have several.
	Entities []string
	// Unfiltered allows SQL to bypass entities, through functions or schema-qualified names. In any
	// query, it keeps the policies of tables without a row-security entity from being applied.
	Unfiltered bool
	// RowSecurity runs SQL under the PostgreSQL role and the settings of the actor, so it may read
	// views and call functions. Outside an engine such a query selects no rows.
	RowSecurity bool
	// NeedsRules refuses SQL that reads a table without a rule, unless it is Unfiltered. A node
	// sets it from the guard of the query.
	NeedsRules bool

	// GuardIsPublic means that the guard admits everyone.
	GuardIsPublic bool
	// Generated means that Tidewire has put the definition together from declared conditions. The
	// limits are for each of those, and not for their sum.
	Generated bool

	window  Window
	excerpt *excerpt
}

// Param declares a parameter.
type Param struct {
	// Type is bool, int, number, text, uuid, date, timestamp, timestamptz or bytes. Empty means the
	// type of the first column that the parameter is compared with.
	Type string
	// List makes the parameter a list, for IN $name.
	List bool
	// Optional allows the parameter to be missing. It is then Default, or NULL if there is no
	// Default.
	Optional bool
	// Default is the value of a missing parameter. It makes the parameter optional.
	Default json.RawMessage
	// Max bounds the bytes of a text, and the length of a list. Zero means 4,096 and 64.
	Max int
}

// Class says how a query is kept up to date.
type Class uint8

// The classes.
const (
	Routed   Class = iota // changes are matched in memory; there is no limit
	Windowed              // changes are matched in memory; there is a limit
	// Dependent has subqueries, includes or a rule with $now, which are evaluated in memory. A
	// change of the inner rows that a result depends on leads to a new read.
	Dependent
	// Rerun means that only the database can decide the query. A change that may matter leads to a
	// new read.
	Rerun
)

func (c Class) String() string { return [...]string{"routed", "windowed", "dependent", "re-run"}[c] }

// Query is a compiled definition. It is immutable, and may be used concurrently.
type Query struct {
	Definition Definition
	Table      *row.Table
	// Class says how the query is kept up to date. If it is Rerun, Reason says why.
	Class  Class
	Reason string
	// Order is the total order of the rows: the order of the definition, then the primary key. It
	// is nil if only the database knows the order.
	Order *row.Order
	// Projection writes rows as clients see them.
	Projection *row.Projection
	// Reads are the columns of the predicate, the order, the projection and the primary key. An
	// update of other columns does not concern the query. Filter are the columns of the predicate
	// alone.
	Reads, Filter row.Mask
	// Columns are the positions of the columns that clients see.
	Columns []int
	// Nested are the includes, by name.
	Nested []*Nested
	// RowSecurity says, for each entity with row-level security that the query reads, how its
	// policies are applied. The engine sets it, and Role.
	RowSecurity []string
	// Role is empty unless PostgreSQL evaluates policies. It is then the role under which the query
	// is read, for each actor and with all claims. Under another role its statements select no
	// rows.
	Role string

	where  *node
	dnf    [][]*node // the predicate in disjunctive normal form; nil if that would be too large
	order  []row.OrderKey
	params []param // by name

	orders map[string][]row.OrderKey // by name; the default has none
	offer  offer
	lender *includeLender // nil unless forms take its includes
	// testsRelated means that the filter of a client has some or none.
	testsRelated bool
	// includeKeys are the terms of those orders that name includes.
	includeKeys map[int]includeKey
	search      *search // the first in where, or nil
	relevance   int     // the term of its relevance; zero unless an order names it
	tests       []valueTest
	terms       []term
	sources     []*source
	watches     []*Watch
	route       *Watch // of the query's own table, if it has watches
	sparse      bool   // statements select NULL for columns outside Reads, and routing takes any number of keys
	omitsUnread bool   // only the former applies: see [Environment.Sparse]

	clocks      ruleClocks
	accessRules []accessRule
	groupBy     []int   // of an aggregate: the columns of its source that name a group
	emptyTotals row.Row // of an aggregate without groups: its result over no rows

	needsInterval bool // it reads $now outside of access rules
	audited       bool
	allNested     []*Nested
	total         *Nested // statements select its count or sum

	origin    *origin
	access    []*node // the conditions that say which rows the actor sees
	screening *node   // the condition of [Bound.Candidates], or nil
	compiled  bool    // by [compiler.compile], and not put together from parts of another query
	inUnions  bool    // its reads can be a [Branch]

	Facts

	unlisted []string
}

// Compile checks a definition against its table. It refuses a wrong definition with an error that
// wraps [ErrDefinition]. A correct definition that cannot be matched in memory gets the class
// Rerun, with the reason.
func Compile(def Definition, table *row.Table) (*Query, error) {
	return CompileWith(def, table, Catalog{})
}

// CompileWith is [Compile] for a definition that may have subqueries and call rules.
func CompileWith(def Definition, table *row.Table, catalog Catalog) (*Query, error) {
	if err := sqldialect.Check(table.Engine); err != nil {
		return nil, Invalidf("query", def.Name, "%w", err)
	}
	if def.SQL == "" { // A sql query may have neither of these.
		def.Visible, def.EntityVisible = Restriction(def.Visible), Restriction(def.EntityVisible)
	}
	q := &Query{Definition: def, Table: table}
	noting, replaying := catalog.recording()
	compile := (&compiler{q: q, catalog: noting}).compile
	if sqlinfo.IsUndescribed(table) {
		compile = (&linker{q: q, catalog: catalog, linked: map[string]bool{}}).link
	}
	if err := compile(); err != nil {
		var at *SyntaxError
		if errors.As(err, &at) || errors.As(err, new(tableError)) || errors.Is(err, ErrDefinition) {
			return nil, Errorf("query", def.Name, "%w", err)
		}
		return nil, Invalidf("query", def.Name, "%w", err)
	}
	if q.needsInterval && def.Every == 0 {
		def.Every = assumedEvery
		return CompileWith(def, table, catalog)
	}
	if q.ClockLiteral != "" {
		q.Definition.Every = assumedEvery
	}
	parts := splitter{whole: q, def: def, table: table, catalog: catalog}
	q.Search = q.planSearch()
	q.lender = newIncludeLender(parts)
	q.origin = &origin{parts: parts, replaying: replaying}
	if len(def.Values) > 0 {
		q.origin.countedRows = sync.OnceValue(q.origin.offline().countedRows)
	}
	return q, nil
}

func (c *compiler) compile() error {
	q := c.q
	def, t := &q.Definition, q.Table
	q.compiled = true
	switch {
	case def.Name == "" || len(def.Name) > 256:
		return errors.New("a name has 1 to 256 bytes")
	case def.SQL == "" && len(def.Key)+len(def.Watch)+len(def.Entities) > 0:
		return errors.New("key, watch and entities need sql")
	case def.SQL == "" && def.RowSecurity:
		return errors.New("only a sql query has row_security: set it on the entity")
	case def.RowSecurity && !sqldialect.Of(t.Engine).RowSecurity:
		return errors.New("row security needs a PostgreSQL database")
	case len(t.Key) == 0 && !def.Derived():
		return fmt.Errorf("table %s has no primary key", t.Name)
	case t.Keyless:
		return errKeyless(t)
	case def.Limit < 0 || def.Limit > MaxLimit:
		return fmt.Errorf("the limit is 0 to %d", MaxLimit)
	case def.Every != 0 && def.Every < time.Second:
		return errors.New("every is at least 1s")
	}
	if err := def.applyWindow(); err != nil {
		return err
	}
	if def.Derived() {
		return c.compileDerived()
	}
	own := q.addSource(t)
	c.reportOwnTable(own)
	if err := c.declare(); err != nil {
		return err
	}
	if err := c.beginAdmission(); err != nil {
		return err
	}
	var parts, access, rest []*node
	for _, p := range []struct{ part, text string }{{"by", c.join}, {"where", def.Where}, {"visible", def.Visible}, {"entity", def.EntityVisible}} {
		if strings.TrimSpace(p.text) == "" {
			continue
		}
		n, err := c.predicate(p.part, p.text)
		if err != nil {
			return err
		}
		if err := c.checkNotSearched(n); err != nil {
			return err
		}
		parts = append(parts, n)
		if p.part == "where" || p.part == "by" {
			if err := c.checkGranted(t, q.Filter.Has); err != nil {
				return err
			}
		}
		if p.part == "where" {
			rest = append(rest, n)
			continue
		}
		access = append(access, n)
		if p.part != "by" {
			q.Restricted = true
		}
		if p.part != "by" || c.nested.Inherited {
			q.accessRules = append(q.accessRules, accessRule{q.sources[0], n})
		}
	}
	if err := c.finishAdmission(parts); err != nil {
		return err
	}
	q.guard(access, rest)
	q.planScreening(access, rest)
	q.access = access
	q.where = conjunction(parts)
	q.omitsUnread = c.catalog.Sparse
	if c.isOverTable() && q.AsRole() && !c.catalog.WholeRows {
		q.sparse = true // The role may lack the other columns.
	}
	if err := c.includes(def.Include); err != nil {
		return err
	}
	if err := c.finishParams(); err != nil {
		return err
	}
	if err := c.project(); err != nil {
		return err
	}
	if err := c.orderBy(); err != nil {
		return err
	}
	if err := c.checkGranted(t, q.sortsOrJoinsBy); err != nil {
		return err
	}
	if err := c.shadowColumns(); err != nil {
		return err
	}
	if err := c.paginate(); err != nil {
		return err
	}
	if err := c.planOffer(t, q.shownNames()); err != nil {
		return err
	}
	c.reportResult()
	q.planFields()
	q.dnf = disjunctiveForm(q.where)
	for _, k := range t.Key {
		q.Reads = q.Reads.With(k)
	}
	if len(q.sources) > 1 {
		q.planWatches()
		c.keepCorrelated(conjunction(rest))
	}
	stopsEarly := def.Limit > 0 || c.nested != nil && c.nested.Aggregate()
	q.Unprepared = stopsEarly && !q.isKeyed()
	c.watchPendingRows()
	onlyTimed := c.timed > 0 && c.timed == len(c.inexact) && q.Class != Rerun
	if onlyTimed && def.Every == 0 && c.nested == nil {
		q.Class = Dependent // [Sets] decide the comparisons with the clock.
		return q.checkReadable()
	}
	q.classify(c.inexact)
	return q.checkReadable()
}

func errKeyless(t *row.Table) error {
	return fmt.Errorf("%s has no primary key, so only a subquery or through can read it", t.Table)
}

func (q *Query) classify(inexact []string) {
	if q.Class == Rerun { // by the order
		inexact = append(inexact, q.Reason)
	}
	switch {
	case len(inexact) > 0:
		q.Class, q.Reason = Rerun, strings.Join(slices.Compact(inexact), "; ")
	case len(q.InnerTables()) > 0:
		q.Class = Dependent
	case q.Definition.Limit > 0:
		q.Class = Windowed
	}
}

func (c *compiler) project() error {
	q, t := c.q, c.q.Table
	for i, column := range t.Columns {
		if q.Definition.Columns == nil && !column.Secret || slices.Contains(t.Key, i) {
			q.Columns = append(q.Columns, i)
		}
	}
	for _, name := range q.Definition.Columns {
		i := t.Column(name)
		if i < 0 && q.Definition.SkipDropped {
			continue
		}
		if i >= 0 && q.Definition.shown().omitsSecret(t.Columns[i]) {
			continue
		}
		if err := c.listOf(q.Definition.Entity).CheckChosen(q.Definition.Entity, t, name); err != nil {
			return err
		}
		if !slices.Contains(q.Columns, i) {
			q.Columns = append(q.Columns, i)
		}
	}
	for _, i := range q.Columns {
		q.Reads = q.Reads.With(i)
	}
	q.Projection = row.NewProjection(t, q.Columns)
	c.noteUnlisted()
	return nil
}

func (c *compiler) orderKeys(text string) (keys []row.OrderKey, err error) {
	t := c.q.Table
	items, err := parseOrder(text)
	if err != nil {
		return nil, err
	}
	seen := map[int]bool{}
	for _, it := range items {
		i, err := c.orderTerm(it.Column)
		if i < 0 && err == nil {
			i, err = c.column(it.Column, "order")
		}
		if err != nil {
			return nil, err
		}
		if seen[i] {
			return nil, &SyntaxError{"order", it.Pos + 1, fmt.Sprintf("column %s is named twice", c.q.terms[i].Name)}
		}
		seen[i] = true
		k := row.OrderKey{Column: i, Desc: it.Desc, Bytes: it.Bytes, NullsFirst: it.Nulls == "first"}
		if it.Nulls == "" { // NULL is the largest value for PostgreSQL and the smallest for SQLite
			k.NullsFirst = it.Desc != sqldialect.Of(t.Engine).NullsFirst
		}
		if k.Bytes && !sqldialect.Of(t.Engine).DynamicTypes && c.typ(i).Kind != row.Text {
			return nil, &SyntaxError{"order", it.Pos + 1, "COLLATE is for columns of text"}
		}
		keys = append(keys, k)
	}
	return totalOrder(t, keys), c.checkOrderListed(keys)
}

// totalOrder completes an order with the primary key. The bytes of rows that share a key come last,
// so that they do not change the order of other rows.
func totalOrder(t *row.Table, keys []row.OrderKey) []row.OrderKey {
	d := sqldialect.Of(t.Engine)
	// The key then follows the last direction, so that one index can serve the whole order.
	descends := d.NoIncrementalSort && len(keys) > 0 && keys[len(keys)-1].Desc
	for _, i := range t.Key {
		if !slices.ContainsFunc(keys, func(k row.OrderKey) bool { return k.Column == i }) {
			keys = append(keys, tieBreaker(t, i, descends))
		}
	}
	isResult := t.Schema == "" // Unlike rows of a table, its groups may differ only in spelling.
	for _, i := range t.Key {
		isLoose := isResult && d.LooseText && t.Columns[i].Type.Kind == row.Text
		if isLoose && !slices.ContainsFunc(keys, func(k row.OrderKey) bool { return k.Column == i && k.Bytes }) {
			keys = append(keys, tieBreaker(t, i, descends))
		}
	}
	for _, i := range t.ExactKey {
		if !slices.ContainsFunc(keys, func(k row.OrderKey) bool { return k.Column == i && k.Bytes }) {
			keys = append(keys, row.OrderKey{Column: i, Bytes: true, NullsFirst: true})
		}
	}
	return keys
}

// withoutSpellings returns an order without the columns that [totalOrder] has added a second time.
func withoutSpellings(keys []row.OrderKey) []row.OrderKey {
	for i, k := range keys {
		if slices.ContainsFunc(keys[:i], func(earlier row.OrderKey) bool { return earlier.Column == k.Column }) {
			return keys[:i]
		}
	}
	return keys
}

// tieBreaker returns a column of the primary key as the end of an order. It compares bytes if only
// the database knows the order of the collation.
func tieBreaker(t *row.Table, column int, descends bool) row.OrderKey {
	inBytes := !t.Columns[column].Type.Collation.Ordered()
	return row.OrderKey{Column: column, Desc: descends, Bytes: inBytes, NullsFirst: descends != sqldialect.Of(t.Engine).NullsFirst}
}

func (c *compiler) orderBy() (err error) {
	q, t := c.q, c.q.Table
	if q.order, err = c.orderKeys(q.Definition.Order); err != nil {
		return err
	}
	if q.Definition.window.unranked {
		q.order = q.withoutRelevance(q.order)
	}
	for i, k := range q.order {
		if !q.isTerm(k) {
			q.Reads = q.Reads.With(k.Column)
		}
		if q.Definition.window.reverse {
			q.order[i].Desc, q.order[i].NullsFirst = !k.Desc, !k.NullsFirst
		}
	}
	if q.sortsByTerm(q.order) {
		q.Class, q.Reason = Rerun, "order: the database sorts by an include or by relevance"
		return c.compileOrderTerms()
	}
	if q.Order, err = row.NewOrder(t, q.order...); err != nil {
		q.Class, q.Reason = Rerun, "order: "+err.Error()
		if sqldialect.Of(t.Engine).Locales && strings.Contains(err.Error(), "collation") {
			q.Reason += " (" + q.collationAdvice() + ")"
		}
	}
	return nil
}

// collationAdvice says how an order that needs the database's collation could do without it.
func (q *Query) collationAdvice() string {
	rest := q.order
	for len(rest) > 0 && slices.Contains(q.Table.Key, rest[len(rest)-1].Column) {
		rest = rest[:len(rest)-1]
	}
	if _, err := row.NewOrder(q.Table, rest...); err == nil && len(rest) > 0 {
		return "leave the key out of the order: it then breaks ties by its bytes"
	}
	return `COLLATE "C" in the order would make it one`
}

// OrderShown reports whether clients see all columns that decide the order. Lists with equal rows
// are then equal.
func (q *Query) OrderShown() bool {
	return !slices.ContainsFunc(q.order, func(k row.OrderKey) bool {
		_, included := q.includeKeys[k.Column]
		return !included && !slices.Contains(q.Columns, k.Column) && !slices.Contains(q.Table.Key, k.Column)
	})
}
