package query

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// Inside a statement, an entity shadows its table: a CTE of the same name has only the rows and
// columns that the entity shows. Views become CTEs too, so that they read the shadows. To prove
// that nothing bypasses a shadow, the database analyzes the statement with constants in its place,
// and must then find no read of the table.

// tableRead is a table that a statement reads.
type tableRead struct {
	table   *row.Table
	columns []int
	watch   string
	// label names the entity or the policies that shadow it, with rule. It is empty without a
	// shadow.
	label  string
	rule   Visibility
	entity string // of the label, if the entity itself hides something
	direct bool   // it is read without a shadow, or besides it
	// evaluated means that it needs no shadow, because the statement runs under the role.
	evaluated bool
	// handWritten means that no policy of PostgreSQL is part of the rule.
	handWritten bool
}

// applyEntities writes the statement with its shadows, watches its tables, and returns its columns.
func (s *statement) applyEntities() ([]row.Column, error) {
	reads, err := s.tableReads()
	if err != nil {
		return nil, err
	}
	if err := s.requireRules(reads); err != nil {
		return nil, err
	}
	views, err := s.inlineViews(reads)
	if err != nil {
		return s.unshadowable(err)
	}
	var filters, shadows, stubs [][]any
	for _, r := range reads {
		s.out.tables = append(s.out.tables, r.table)
		if r.label != "" {
			filter, shadow, stub := s.shadow(r)
			filters, shadows, stubs = append(filters, filter), append(shadows, shadow), append(stubs, stub)
		}
	}
	s.out.sql = withCTEs(append(shadows, views...), s.body())
	if filters != nil { // outside the shadows' scope, which would capture the tables of their sets
		s.out.sql = withCTEs(filters, slices.Concat([]any{"SELECT * FROM ("}, s.out.sql, []any{") AS _q"}))
	}
	s.pinRowTypes(reads)
	rest := s.info
	if len(stubs)+len(views) > 0 {
		if rest, err = s.analyze(withCTEs(append(stubs, views...), s.body())); err != nil {
			hint := cmp.Or(s.unlistedHint(reads), "an entity's table has only the columns that it shows, and no primary key for GROUP BY")
			return s.unshadowable(fmt.Errorf("%w (%s)", err, hint))
		}
	}
	if s.namesWithheld(rest) {
		return s.withoutRows(), nil
	}
	if s.missesRows() {
		s.keepBlankRows(rest)
	}
	for _, r := range reads {
		bypassed := slices.ContainsFunc(rest.Relations, func(o sqlinfo.Relation) bool { return o.Name == r.table.Name })
		if bypassed && r.label != "" && !s.spec.Unfiltered {
			return s.unshadowable(s.bypassError(r))
		}
		if r.direct || bypassed {
			src := s.sourceOf(r.table, r.columns)
			src.evaluated = r.evaluated
			s.watchTable(src, r.watch)
		}
	}
	if slices.ContainsFunc(reads, func(r *tableRead) bool { return r.evaluated }) {
		s.requireRole(rest.Columns)
	}
	return rest.Columns, nil
}

// requireRules returns an error if a query's own statement would show a table that has no rule.
// Under row-level security, the engine asks PostgreSQL's catalog instead.
func (s *statement) requireRules(reads []*tableRead) error {
	def := &s.q.Definition
	if !def.NeedsRules || def.Unfiltered || def.RowSecurity || def.SQL == "" || len(s.expanding) > 0 {
		return nil
	}
	var open *row.Table
	for _, r := range reads {
		name, _ := s.entityOf(r.table) // chooseShadow has returned its error.
		entity := s.catalog.Entities[name]
		if entity.RowSecurity {
			return nil
		}
		if open == nil && strings.TrimSpace(entity.Visible) == "" {
			open = r.table
		}
	}
	if open == nil {
		return nil
	}
	return fmt.Errorf("sql reads %s, which has no rule, so it could show its users any row of that table: give the table an entity "+
		`with a visible condition or visible: "TRUE", or set unfiltered: true if the statement checks enough`, open.Name)
}

func (s *statement) bypassError(r *tableRead) error {
	switch {
	case r.entity == "":
		return fmt.Errorf("%s is read around its policies: name tables and views without their schema, or set row_security: true", r.table.Name)
	case s.asRole:
		return fmt.Errorf("entity %q hides rows or columns of %s, and cannot apply within a view or to a name with a schema: "+
			"read the table itself, or set unfiltered: true so that only its policies apply", r.entity, r.table.Name)
	}
	return fmt.Errorf("%s is read around entity %q: name tables and views without their schema, or set unfiltered: true", r.table.Name, r.entity)
}

func withCTEs(ctes [][]any, body []any) (sql []any) {
	for i, cte := range ctes {
		sql = append(append(sql, []string{"WITH ", ", "}[min(i, 1)]), cte...)
	}
	return append(sql, body...)
}

// tableReads lists the tables that the database found, and those that functions are said to read.
func (s *statement) tableReads() (reads []*tableRead, err error) {
	for _, name := range s.spec.Entities {
		if _, known := s.catalog.Entities[name]; !known {
			return nil, fmt.Errorf("entities: there is no entity %q", name)
		}
	}
	for _, rel := range s.info.Relations {
		if rel.View != "" {
			s.reportView(rel.Name)
			continue
		}
		if rel.Schema == "pg_catalog" || rel.Schema == "information_schema" {
			return nil, fmt.Errorf("%s is a system catalog, which cannot be replicated", rel.Name)
		}
		if s.asRole && !s.compiledHere(rel) {
			continue
		}
		r := &tableRead{table: s.describe(rel.Name)}
		r.columns = columnsRead(r.table, rel)
		if err := s.chooseShadow(r); err != nil {
			return nil, err
		}
		r.direct = r.label == ""
		reads = append(reads, r)
	}
	for _, name := range slices.Sorted(maps.Keys(s.spec.Watch)) {
		i := slices.IndexFunc(reads, func(r *tableRead) bool {
			return namesTable(name, r.table) || namesTable(s.catalog.Schema+"."+name, r.table)
		})
		mayReadMore := s.info.Opaque != "" || s.info.UsesTextExtension && s.spec.Unfiltered
		opaque := mayReadMore && !s.asRole // under the role, the engine follows the functions
		if i < 0 && !opaque {
			return nil, fmt.Errorf("watch: the statement does not read a table %s", name)
		} else if i < 0 {
			i, reads = len(reads), append(reads, &tableRead{table: s.describe(row.ParseName(s.q.Table.Engine, name))})
		}
		r := reads[i]
		if r.watch = s.spec.Watch[name]; opaque {
			r.direct, r.columns = true, columnsRead(r.table, sqlinfo.Relation{Whole: true})
		}
	}
	return reads, nil
}

func (s *statement) describe(name row.Name) *row.Table {
	t, err := s.catalog.Table(name)
	if err != nil {
		panic(tableError{fmt.Errorf("sql: %w", err)})
	}
	return t
}

// columnsRead includes the key. A system column may change with any other.
func columnsRead(t *row.Table, rel sqlinfo.Relation) (columns []int) {
	whole := rel.Whole || slices.ContainsFunc(rel.Columns, func(name string) bool { return t.Column(name) < 0 })
	for i, c := range t.Columns {
		if whole || slices.Contains(t.Key, i) || slices.Contains(rel.Columns, c.Name) {
			columns = append(columns, i)
		}
	}
	return columns
}

func namesTable(text string, t *row.Table) bool {
	name := row.ParseName(t.Engine, text)
	return name == t.Name || sqldialect.Of(t.Engine).FoldsNames && strings.EqualFold(name.Table, t.Table)
}

// chooseShadow decides whether an entity or the policies of a table have to shadow it.
func (s *statement) chooseShadow(r *tableRead) error {
	if !s.shadowed {
		return nil
	}
	name, err := s.entityOf(r.table)
	if err != nil {
		return err
	}
	var entity Visibility
	if name != "" {
		entity, _ = s.entity(name)
	} else {
		s.reportMentions(r.table.Identity())
		if open := s.withoutEntity(r); len(r.shown(open)) < len(r.columns) {
			entity = open
		}
	}
	if entity.Policy {
		return fmt.Errorf("entity %q has a policy, which sql cannot apply: move the condition to its visible", name)
	}
	limit := s.limitOf(r.table.Identity(), name)
	if s.missesRows() {
		limit.Condition = s.catalog.NoRows()
		limit.ByDatabase = false
	}
	r.rule = entity.limitedBy(limit)
	r.handWritten = r.rule.Visible == entity.Visible && !slices.Contains(s.catalog.Policed, name)
	switch {
	case s.hides(entity, r) && name == "":
		r.label = "the secret columns of " + r.table.Name.String()
	case s.hides(entity, r):
		r.label, r.entity = "entity "+name, name
	case limit.ByDatabase:
		r.evaluated = true
	case s.hides(r.rule, r):
		r.label = policiesLabel(r.table)
	}
	return nil
}

// hides reports whether a rule keeps rows or columns from a read.
func (s *statement) hides(rule Visibility, r *tableRead) bool {
	allShown := len(r.shown(rule)) == len(r.columns)
	// A statement that reads all columns may have a *, which would also take those added later.
	// Under the role a shadow would keep views from reading them all, so the row type is pinned
	// instead.
	fixed := len(r.columns) < len(r.table.Columns) || s.asRole
	safe := allShown && (fixed || rule.Columns == nil && len(rule.Hide) == 0)
	return !safe || Restriction(rule.Visible) != ""
}

// entityOf returns the entity over a table, if any.
func (s *statement) entityOf(t *row.Table) (string, error) {
	over := slices.DeleteFunc(slices.Sorted(maps.Keys(s.catalog.Entities)), func(name string) bool { return !namesTable(s.catalog.Entities[name].From, t) })
	// An entity that shows no row exists for writes alone, so a query cannot mean it by default.
	readable := slices.DeleteFunc(slices.Clone(over), func(name string) bool {
		return strings.EqualFold(strings.TrimSpace(s.catalog.Entities[name].Visible), "false") && !slices.Contains(s.spec.Entities, name)
	})
	if len(readable) > 0 {
		over = readable
	}
	if len(over) == 0 {
		return "", nil
	}
	if all := strings.Join(over, ", "); len(over) > 1 {
		if over = slices.DeleteFunc(over, func(name string) bool { return !slices.Contains(s.spec.Entities, name) }); len(over) != 1 {
			return "", fmt.Errorf("table %s has the entities %s: name one of them in entities", t.Name, all)
		}
	}
	return over[0], nil
}

func (r *tableRead) shown(e Visibility) []int {
	names := e.Shown(r.table)
	return slices.DeleteFunc(slices.Clone(r.columns), func(i int) bool { return !slices.Contains(names, r.table.Columns[i].Name) })
}

// inlineViews returns the views as CTEs. A view or a shadowed table that can only be named with
// its schema loses it, unless that would be ambiguous. Beside a withheld relation all of them do,
// since the statement was not written for those shadows.
func (s *statement) inlineViews(reads []*tableRead) (ctes [][]any, err error) {
	replaced := slices.DeleteFunc(slices.Clone(s.info.Relations), func(rel sqlinfo.Relation) bool {
		if rel.View != "" {
			return s.asRole // a view keeps the rights that it was created with
		}
		return !slices.ContainsFunc(reads, func(r *tableRead) bool { return r.table.Name == rel.Name && r.label != "" })
	})
	withoutSchemas := func(text sqltext.Tokens) sqltext.Tokens {
		for _, rel := range replaced {
			if rel.Qualified || s.readsWithheld() {
				text = unqualify(text, rel.Name)
			}
		}
		return text
	}
	s.text = withoutSchemas(s.text)
	for _, rel := range replaced {
		if rel.Qualified && slices.ContainsFunc(s.info.Relations, func(o sqlinfo.Relation) bool { return o.Table == rel.Table && o.Schema != rel.Schema }) {
			return nil, fmt.Errorf("%s cannot be told from a relation of the same name in another schema", rel.Name)
		}
		if rel.View == "" {
			continue
		}
		if s.shadowed && s.withholds(rel.Name) {
			cte, err := s.emptyView(rel.Name)
			if err != nil {
				return nil, err
			}
			ctes = append(ctes, cte)
			continue
		}
		text, err := lexStatement(rel.View, s.q.Table.Engine)
		as := text.Index("as")
		if err != nil || as < 0 {
			return nil, fmt.Errorf("the definition of view %s is too long or cannot be read", rel.Name)
		}
		ctes = append(ctes, slices.Concat([]any{sqltext.Quote(rel.Table)}, s.fragmentsOf(text[:as]), []any{" AS NOT MATERIALIZED ("}, s.fragmentsOf(withoutSchemas(text[as+1:])), []any{") "}))
	}
	return ctes, nil
}

// shadow returns three CTEs: an entity's rows, their alias as the table, and constants in its
// place.
func (s *statement) shadow(r *tableRead) (filter, shadow, stub []any) {
	columns := r.shown(r.rule)
	src, visible := s.sourceOf(r.table, columns), conjunction(nil)
	if slices.Contains(s.expanding, r.label) {
		s.fail(0, "%s depends on itself: give the set unfiltered: true, so that it reads the whole table", r.label)
	} else if rule := s.entityRule(r.label, r.rule.Visible, src, 0); rule != nil {
		visible = s.ruleInDenyList(r, src, rule)
		if len(s.expanding) == 0 { // not inside a set, whose rows the result does not show
			s.q.accessRules = append(s.q.accessRules, accessRule{src, visible})
		}
	}
	s.q.guard([]*node{visible}, nil)
	s.watchTable(src, r.watch, visible)
	var names, constants []string
	for _, i := range columns {
		c := r.table.Columns[i]
		constant := "NULL" + s.q.dialect().Cast(cellCast(c.Type))
		names, constants = append(names, src.alias()+"."+sqltext.Quote(c.Name)), append(constants, constant+" AS "+sqltext.Quote(c.Name))
	}
	head := sqltext.Quote(r.table.Table) + " AS NOT MATERIALIZED (SELECT "
	filter = []any{src.alias() + "_rows AS NOT MATERIALIZED (SELECT " + strings.Join(names, ", ") + " FROM ", src, " WHERE ", visible, fence{}, ") "}
	return filter, []any{head + "* FROM " + src.alias() + "_rows) "}, []any{head + strings.Join(constants, ", ") + ") "}
}

func (c *compiler) sourceOf(t *row.Table, columns []int) *source {
	c.checkRoomForSource(0)
	src := c.q.addSource(t)
	src.negated = c.negations > 0
	for _, i := range columns {
		src.reads = src.reads.With(i)
	}
	return src
}

// watchTable makes the result depend on the rows of a source that meet a watch and conditions.
func (s *statement) watchTable(src *source, watch string, conditions ...*node) {
	if strings.TrimSpace(watch) != "" {
		in := scopeOf(src)
		in.args = s.scope.args
		defer func(outer bool) { s.inWatch = outer }(s.inWatch)
		s.inWatch = true
		conditions = append(conditions, s.expand(fmt.Sprintf("%s: watch of %s", s.spec.Name, src.table.Table), watch, in, false, 0))
	}
	src.compared = comparedColumns(s.text, src.table)
	s.dependOn(&subquery{sources: []*source{src}, where: conjunction(conditions), result: -1})
}
