package query

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// offer is what [Definition.Filter] and [Definition.Sort] let a client choose from.
type offer struct {
	filter *filterable
	sort   map[string]sortColumn
}

// filterable is what a filter may test of the rows of one table, by name.
type filterable struct {
	table    *row.Table // nil without columns
	columns  map[string]filterColumn
	includes map[string]*relatedRows
}

func (f *filterable) names() string {
	names := slices.Concat(slices.Collect(maps.Keys(f.columns)), slices.Collect(maps.Keys(f.includes)))
	slices.Sort(names)
	return strings.Join(append(names, "and", "or"), ", ")
}

type filterColumn struct {
	row.Column
	sql     string      // names it in a condition
	folding row.Folding // of its equality
}

type sortColumn struct {
	key       row.OrderKey // ascending
	sql       string       // names it in an order
	nullsLast bool         // NULL comes last in both directions
}

// nullsLastSuffix matches the end of a name in [Definition.Sort] that keeps NULL last.
var nullsLastSuffix = regexp.MustCompile(`(?i)\s+nulls\s+last$`)

// in returns the column as an item of an order in one direction, and as its key.
func (by sortColumn) in(descending bool) (sql string, key row.OrderKey) {
	sql, key = by.sql, by.key
	if descending {
		sql += " DESC"
		key.Desc = true
		key.NullsFirst = !key.NullsFirst
	}
	if by.nullsLast {
		sql += " NULLS LAST"
		key.NullsFirst = false
	}
	return sql, key
}

// planOffer checks the names of Filter and Sort. A filter tests the rows of a table, of which
// clients may learn the shown columns.
func (c *compiler) planOffer(rows *row.Table, shown []string) (err error) {
	defer catch(&err)
	def := &c.q.Definition
	if def.excerpt != nil { // The whole query reads the input.
		return nil
	}
	for _, p := range c.q.params {
		if p.name == "filter" && len(def.Filter) > 0 || p.name == "sort" && len(def.Sort) > 0 {
			return fmt.Errorf("the input %s belongs to the key of that name: rename $%[1]s", p.name)
		}
	}
	if len(def.Filter) > 0 {
		c.q.offer.filter = &filterable{}
	}
	served := c.catalog.Served
	isStrict := served == nil || !served.Load()
	for _, name := range def.Filter {
		if err := c.offerFilter(name, rows, shown); err != nil && isStrict {
			return fmt.Errorf("filter: %s: %w", name, err)
		}
	}
	for _, name := range def.Sort {
		if err := c.offerSort(name); err != nil && isStrict {
			return fmt.Errorf("sort: %s: %w", name, err)
		}
	}
	return nil
}

func (c *compiler) offerFilter(name string, rows *row.Table, shown []string) error {
	own := c.q.offer.filter
	include, column, isQualified := strings.Cut(name, ".")
	at := slices.IndexFunc(c.q.Nested, func(n *Nested) bool { return n.Name == include })
	if at < 0 || slices.Contains(shown, name) {
		if isQualified && rows.Column(name) < 0 {
			return fmt.Errorf("the query has no include %q", include)
		}
		return c.offerColumn(own, c.q.Definition.Entity, rows, shown, name, "")
	}
	n, declared := c.q.Nested[at], c.q.Definition.Include[include]
	switch {
	case n.Aggregate():
		return fmt.Errorf("include %s is a %s, and a filter tests only the rows of one and many", include, n.Kind)
	case !isQualified:
		return fmt.Errorf("write %s.column", include)
	case declared.Limit != 0 || declared.Order != "":
		return fmt.Errorf("include %s has a limit or an order, so it may not show all rows that a filter would test: remove these from it", include)
	case include == "and" || include == "or":
		return errors.New("and and or are operators of a filter")
	}
	related := own.includes[include]
	if related == nil {
		related = c.relatedRowsOf(n)
	}
	table := n.Query.Table
	err := c.offerColumn(&related.filterable, n.Entity, table, n.Query.shownNames(), column, aliasOf(table)+".")
	if len(related.columns) > 0 {
		own.includes = with(own.includes, include, related)
	}
	return err
}

// offerColumn lets filters test a column of an entity, unless the actor's role lacks it.
func (c *compiler) offerColumn(to *filterable, entity string, t *row.Table, shown []string, name, qualifier string) error {
	i := t.Column(name)
	switch {
	case i < 0:
		return errors.New(noColumn(t, name))
	case c.isUngranted(entity, name):
		return nil
	case !slices.Contains(shown, name):
		unshown := errors.New("the query does not show the column, and a filter would reveal it")
		return cmp.Or(c.checkListed(entity, t, name), unshown)
	case name == "and" || name == "or":
		return errors.New("and and or are operators of a filter")
	}
	column := t.Columns[i]
	if err := checkComparable(column); err != nil {
		return err
	}
	to.table = t
	sql, folding := qualifier+sqltext.Quote(name), c.shownFolding(tableColumn{t, i})
	to.columns = with(to.columns, name, filterColumn{column, sql, folding})
	return nil
}

// offerSort lets clients sort by a name, unless the actor's role lacks its column.
func (c *compiler) offerSort(listed string) error {
	name := nullsLastSuffix.ReplaceAllString(listed, "")
	if strings.HasPrefix(name, "-") {
		return errors.New("list the name alone: clients add the - to descend")
	}
	q := c.q
	entity, column, sql := q.Definition.Entity, name, sqltext.Quote(name)
	for _, n := range q.Nested {
		if rest, ofInclude := strings.CutPrefix(name, n.Name+"."); ofInclude && q.Table.Column(name) < 0 {
			entity, column, sql = n.Entity, rest, sqltext.Quote(n.Name)+"."+sqltext.Quote(rest)
		}
	}
	isStored := column != name || q.Table.Column(name) >= 0 && !q.Definition.Derived()
	if isStored && c.isUngranted(entity, column) {
		return nil
	}
	keys, err := c.orderKeys(sql)
	if at, ok := err.(*SyntaxError); ok {
		return errors.New(at.Text)
	} else if err != nil {
		return err
	}
	key := keys[0]
	switch term := *q.terms[key.Column].Column; {
	case term.Name != name:
		return fmt.Errorf("write it as clients see it: %s", term.Name)
	case !q.isTerm(key) && !slices.Contains(q.Columns, key.Column):
		return errors.New("the query does not show the column, and a sort would reveal it")
	}
	if err := checkComparable(*q.terms[key.Column].Column); err != nil {
		return err
	}
	q.offer.sort = with(q.offer.sort, name, sortColumn{key: key, sql: sql, nullsLast: name != listed})
	return nil
}

// isUngranted reports whether the actor's role may not select a column of an entity.
func (c *compiler) isUngranted(entity, column string) bool {
	granted, limited := c.catalog.Granted[entity]
	return limited && !slices.Contains(granted, column)
}

func checkComparable(column row.Column) error {
	if kind := column.Type.Kind; kind == row.JSON || kind == row.Array {
		return fmt.Errorf("the column is %s, which cannot be compared", kind)
	}
	return nil
}

// holdsText reports whether contains can search a column of the type.
func holdsText(t row.Type) bool { return t.Kind == row.Text || t.Kind == row.Dynamic || isCitext(t) }

func (q *Query) shownNames() (names []string) {
	for _, i := range q.Columns {
		names = append(names, q.Table.Columns[i].Name)
	}
	return names
}

// with sets an element of a map, which may be nil, and returns the map.
func with[V any](m map[string]V, key string, value V) map[string]V {
	if m == nil {
		m = map[string]V{}
	}
	m[key] = value
	return m
}
