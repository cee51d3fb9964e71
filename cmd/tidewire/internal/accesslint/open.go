package accesslint

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/cmd/tidewire/internal/config"
	"github.com/tidewire/tidewire/internal/finding"
)

// Open finds the tables in which every signed-in user reaches the same rows, because nothing on the
// way to them depends on the actor. That is a warning if the table has no rule, and otherwise a
// hint. The rule "TRUE" states the intent. So does a public query, for the reads of its entities
// and for their public mutations.
func Open(cfg config.Config) []finding.Finding {
	o := newOpenings(cfg)
	for _, q := range cfg.Queries {
		o.query(q)
	}
	for _, m := range cfg.Mutations {
		o.mutation(m)
	}
	return o.findings()
}

// OpenStatement is [Open] for a sql query that the file alone cannot judge, since a name without an
// entity may be a view. The tables are those that the compiled query reads.
func OpenStatement(cfg config.Config, q config.Query, tables []string) []finding.Finding {
	o := newOpenings(cfg)
	if o.declaredTables(q) == nil && o.admitsAll(q) {
		o.statement(q, tables)
	}
	return o.findings()
}

// opening is a table that all signed-in users reach alike.
type opening struct {
	subject declaration // the entity, or else the query or mutation
	table   string
	hasRule bool
}

// openings collects the openings of a configuration.
type openings struct {
	actorSearch
	found []opening
	ways  map[opening][]string // the queries and mutations that reach an entity
}

func newOpenings(cfg config.Config) *openings {
	return &openings{actorSearch: newActorSearch(cfg), ways: map[opening][]string{}}
}

// add notes that a declaration reaches an entity, unless one of its rules is selective or states
// the intent. An entity without a name stands for a table that has none.
func (o *openings) add(way declaration, e config.Entity, moreRules ...string) {
	rules := append(slices.Clone(moreRules), e.Visible)
	isTrue := func(sql string) bool { return slices.Equal(conditionOf(sql), condition{"true"}) }
	if e.From == "" || o.inEntity(e) || o.inConditions(rules...) || slices.ContainsFunc(rules, isTrue) {
		return
	}
	open := opening{subject: way, table: e.From, hasRule: e.Policy != "" || slices.ContainsFunc(rules, restricts)}
	if e.Name != "" {
		open.subject = declaration{"entity", e.Name}
	}
	if o.ways[open] == nil {
		o.found = append(o.found, open)
	}
	o.ways[open] = slices.Compact(append(o.ways[open], fmt.Sprintf("%s %q", way.kind, way.name)))
}

func (o *openings) findings() (all []finding.Finding) {
	for _, open := range o.found {
		through := ""
		fix := `declare an entity for the table, with a visible condition that reads $actor, or with visible: "TRUE" if all users may have its rows`
		switch open.subject.kind {
		case "entity":
			through = ", through " + strings.Join(o.ways[open], ", ")
			fix = `add a visible condition such as user_id = $actor.id or project_id IN VISIBLE project, or visible: "TRUE" if all users may have these rows`
		case "mutation":
			fix = "add a require that reads $actor, or set unfiltered: true if all users may write these rows"
		}
		if open.subject.kind == "entity" && o.skippedBy(entityNamed(o.cfg, open.subject.name)).Name != "" {
			continue // Unfiltered names the cause.
		}
		if open.hasRule {
			all = append(all, open.subject.warn(CodeIgnoresActor,
				fmt.Sprintf("its rule ignores the actor, so every signed-in user reaches the same rows of %s%s", open.table, through),
				"unless that is intended, add a test such as user_id = $actor.id or project_id IN VISIBLE project").As(finding.Hint))
		} else {
			all = append(all, open.subject.warn(CodeOpen,
				fmt.Sprintf("it has no rule, so every signed-in user reaches every row of %s%s", open.table, through), fix))
		}
	}
	return all
}

func isPublic(guard string) bool {
	return slices.Contains([]string{"public", "true"}, strings.TrimSpace(guard))
}

func (o *openings) hasPublicQuery(entity string) bool {
	return entity != "" && slices.ContainsFunc(o.cfg.Queries, func(q config.Query) bool {
		return isPublic(q.Guard) && (q.Entity == entity || includesEntity(q.Include, entity))
	})
}

// admitsAll reports whether a query treats all signed-in users alike, and does not say so.
func (o *openings) admitsAll(q config.Query) bool {
	selective := isSelectiveCEL(q.Guard) || isSelectiveCEL(q.Policy) || q.RowSecurity ||
		o.inConditions(q.Visible, q.Where) || o.inEntity(entityNamed(o.cfg, q.Entity))
	return !selective && !isPublic(q.Guard)
}

func (o *openings) read(q config.Query, e config.Entity, moreRules ...string) {
	if !o.hasPublicQuery(e.Name) {
		o.add(declaration{"query", q.Name}, e, moreRules...)
	}
}

func (o *openings) query(q config.Query) {
	if !o.admitsAll(q) {
		return
	}
	if q.SQL != "" {
		o.statement(q, o.declaredTables(q))
		return
	}
	e := entityNamed(o.cfg, q.Entity)
	e.From = cmp.Or(e.From, q.From)
	e.Policy = cmp.Or(e.Policy, q.Policy)
	o.read(q, e, q.Visible)
	o.includes(q, q.Include)
}

// includes examines the includes of a parent that is not selective.
func (o *openings) includes(q config.Query, includes map[string]config.Include) {
	for _, name := range slices.Sorted(maps.Keys(includes)) {
		include := includes[name]
		e := entityNamed(o.cfg, cmp.Or(include.One, include.Many))
		junction := statementOf(include.Through)
		byJunction := junction.at(0) == "visible" && o.inEntity(entityNamed(o.cfg, unquote(junction.at(1))))
		if !byJunction && !o.inEntity(e) && !o.inConditions(include.Where) {
			o.read(q, e)
			o.includes(q, include.Include)
		}
	}
}

// declaredTables returns the tables that a query's sql names, or nil if one of them has no entity.
func (o *openings) declaredTables(q config.Query) (tables []string) {
	for _, r := range statementOf(q.SQL).reads() {
		if len(entitiesOver(o.cfg, r.name)) == 0 {
			return nil
		}
		tables = append(tables, r.name)
	}
	return tables
}

// statement examines a sql query. One selective table counts as the parent of the others.
func (o *openings) statement(q config.Query, tables []string) {
	var read []config.Entity
	for _, table := range tables {
		applied := config.Entity{From: table}
		for i, e := range entitiesOver(o.cfg, strings.ToLower(table)) {
			if i == 0 || hasName(q.Entities, e.Name) {
				applied = e
			}
		}
		read = append(read, applied)
	}
	if q.Unfiltered || slices.ContainsFunc(statementOf(q.SQL), isActor) || slices.ContainsFunc(read, o.inEntity) {
		return
	}
	for _, e := range read {
		o.read(q, e)
	}
}

func (o *openings) mutation(m config.Mutation) {
	if isSelectiveCEL(m.Guard) || o.inConditions(m.Require) {
		return
	}
	if len(m.SQL) > 0 {
		o.writingStatements(m)
		return
	}
	if len(m.Steps) == 0 {
		o.writes(m, identifyingValues(m.Insert, m.Upsert, m.On))
	}
	for _, s := range m.Steps {
		single := config.Mutation{Name: m.Name, Guard: m.Guard, Steps: []config.Step{s}}
		o.writes(single, slices.AppendSeq(identifyingValues(s.Insert, s.Upsert, s.On), maps.Values(s.Key)))
	}
}

// identifyingValues returns the values that say whose row an insert or an upsert writes. The file
// does not name primary keys, so any column may be part of one unless there is an id.
func identifyingValues(insert, upsert map[string]any, on []string) []any {
	if len(on) == 0 && upsert["id"] != nil {
		on = []string{"id"}
	}
	values := slices.Collect(maps.Values(insert))
	for column, value := range upsert {
		if len(on) == 0 || slices.Contains(on, column) {
			values = append(values, value)
		}
	}
	return values
}

// writes examines a mutation of at most one step. An earlier step counts as its parent.
func (o *openings) writes(m config.Mutation, identifying []any) {
	isBound := func(text string) bool { return isActor(text) || strings.HasPrefix(text, "$step.") }
	if slices.ContainsFunc(identifying, func(value any) bool { return isBound(fmt.Sprint(value)) }) {
		return
	}
	for _, w := range m.PlainWrites() {
		intended := isPublic(m.Guard) && o.hasPublicQuery(w.Entity)
		if intended || o.inConditions(w.Where) || slices.ContainsFunc(conditionOf(w.Where), isBound) {
			continue
		}
		e := entityNamed(o.cfg, w.Entity)
		rules := []string{cmp.Or(e.Update, e.Write), e.UpdateCheck}
		if w.Delete {
			rules = []string{cmp.Or(e.Delete, e.Write)}
		} else if len(w.Insert) > 0 {
			rules = []string{cmp.Or(e.Insert, e.Write)}
		}
		o.add(mutationNamed(m.Name), e, rules...)
	}
}

// writingStatements examines a sql mutation. It leaves tables with rules to [Unruled].
func (o *openings) writingStatements(m config.Mutation) {
	tokens := statementOf(strings.Join(m.SQL, "\n;"))
	if m.Unfiltered || m.RowSecurity || slices.ContainsFunc(tokens, isActor) {
		return
	}
	isCovered := func(e config.Entity) bool {
		return hasRules(e) || e.Visible+e.Write != "" || isPublic(m.Guard) && o.hasPublicQuery(e.Name)
	}
	for i := range tokens {
		if !tokens.namesWrittenTable(i) {
			continue
		}
		written := writtenTable(o.cfg, tokens[i+1:])
		intended := isPublic(m.Guard) && slices.ContainsFunc(o.cfg.Queries, func(q config.Query) bool {
			return isPublic(q.Guard) && tableOf(config.Entity{From: q.From}) == written.table
		})
		if !intended && !slices.ContainsFunc(written.entities, isCovered) {
			o.add(mutationNamed(m.Name), config.Entity{From: written.table}, m.Require)
		}
	}
}
