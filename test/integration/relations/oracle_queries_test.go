package relations_test

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/query"
)

// Each query of a workspace is open for every pair of these ids of people and values of $p.
var (
	workspaceActors = []int{1, 2, 3}
	workspaceInputs = []int{1, 2}
)

// root returns an entity and a condition. Most conditions pin the column that the entity's rule
// reads; some only seem to.
func (w *workspace) root() (entity, where string) {
	const pinned = "project_id = $p"
	choice := pick(w.Rand, [][2]string{
		{"issue", pinned},
		{"issue", pinned},
		{"issue", pinned},
		{"issue", pinned},
		{"issue", pinned + " AND points < 4"},
		{"issue", pinned + " AND coalesce(points, 0) < 4"},
		{"issue", pinned + " AND person_id = $actor.id"},
		{"issue", pinned + " AND id IN (SELECT issue_id FROM issue_label WHERE label_id < " + w.idLiteral(3) + ")"},
		{"issue", pinned + " OR points = 1"},
		{"issue", "project_id IN ($p, " + w.idLiteral(3) + ")"},
		{"issue", "id = $p"},
		{"issue", "person_id = $actor.id"},
		{"issue", ""},
		{"comment", "issue_id = $p"},
		{"comment", "issue_id = $p"},
		{"label", pinned},
		{"project", "id = $p"},
		{"project", ""},
		{"person", ""},
	}...)
	return choice[0], w.withTitle(choice[1])
}

// withTitle may add a test to a condition on MySQL, which memory decides for all titles but two.
func (w *workspace) withTitle(condition string) string {
	if w.engine != row.MySQL || condition == "" || w.IntN(3) > 0 {
		return condition
	}
	return "(" + condition + ") AND title <> 'b'"
}

// idLiteral returns an id for a condition. As a text, it stays above all lower ones of one digit.
func (w *workspace) idLiteral(id int) string {
	if w.sharesKeys {
		return fmt.Sprintf("'%d'", min(id, 9))
	}
	return fmt.Sprint(id)
}

func (w *workspace) order() string {
	return pick(w.Rand, "id", "id DESC", "id DESC", "v DESC", "points DESC", "title", "amount, big DESC")
}

func (w *workspace) columns() []string {
	return pick(w.Rand, nil, []string{"v"}, []string{"v", "title", "amount"})
}

// list returns a query for rows. It always reads several tables, because only then is each of its
// frames promised to be a state of the database.
func (w *workspace) list(name string) query.Definition {
	def := query.Definition{Name: name, Order: w.order(), Limit: pick(w.Rand, 0, 2, 4), Columns: w.columns()}
	def.Entity, def.Where = w.root()
	if def.Entity == w.large {
		def.Limit = 3
	}
	if w.rules[def.Entity] == "" || w.IntN(5) > 0 {
		def.Include = w.includes(def.Entity, pick(w.Rand, 1, 2, 3), strings.Contains(def.Where, "$p"))
	}
	if first := def.Include["i0"]; first.Count+first.Max != "" && def.Entity != w.large && w.IntN(2) == 0 {
		def.Order = pick(w.Rand, "i0", "i0 DESC")
	}
	return def
}

// boardMarker is a value that only the statements of the board have.
const boardMarker = "-7707"

// board returns the list that most applications have: the issues of one project. Whether its actors
// share a result depends only on the rules.
func (w *workspace) board(name string) query.Definition {
	def := query.Definition{Name: name, Entity: "issue", Where: "project_id = $p AND v <> " + boardMarker, Order: w.order(), Limit: pick(w.Rand, 2, 5), Columns: w.columns()}
	def.Include = map[string]query.Include{
		"assignee": {One: "person", By: "person_id"},
		"labels":   {Many: "label", Through: "issue_label (issue_id, label_id)", Order: w.order()},
		"comments": {Count: "comment", By: "issue_id"},
	}
	if w.IntN(3) == 0 { // A window has one row more than its page.
		def.Page = query.Page{Size: def.Limit - 1, Max: 8}
		def.Limit = 0
		def.Order = pick(w.Rand, "id", "id DESC")
	}
	return def
}

// inbox returns the issues with the latest or the most activity. Its order and its junction read
// entities that often inherit the rule of the issue.
func (w *workspace) inbox(name string) query.Definition {
	const through = "VISIBLE issue_label (issue_id, label_id)"
	def := query.Definition{Name: name, Entity: "issue", Order: "i0 DESC NULLS LAST", Limit: 3, Columns: w.columns()}
	def.Where = fmt.Sprint(pick(w.Rand, "", "project_id = $p AND "), "id < ", w.idLiteral(firstBulkID))
	activity := pick(w.Rand,
		query.Include{One: "comment", On: map[string]string{"issue_id": "id"}, Order: "id DESC"},
		query.Include{Count: "comment", By: "issue_id"},
		query.Include{Max: "comment.v", By: "issue_id"},
		query.Include{Count: "label", Through: through},
	)
	if activity.One != "" {
		def.Order = "i0.id DESC NULLS LAST"
	}
	def.Include = map[string]query.Include{"i0": activity, "labels": {Many: "label", Through: through}}
	return def
}

// overLarge returns a list whose includes aggregate the children that [workspace.addBulk] has made.
func (w *workspace) overLarge(name string) query.Definition {
	parent := referencesOf(w.large)[0]
	def := query.Definition{Name: name, Entity: parent.target, Where: "id = $p", Order: "id"}
	join := query.Include{By: parent.column}
	if w.large == "issue" && w.IntN(2) == 0 {
		def.Entity = "label"
		join = query.Include{Through: "issue_label (label_id, issue_id)"}
	}
	count, sum, highest := join, join, join
	count.Count = w.large
	count.Where = w.includeWhere(w.large, true)
	sum.Sum = w.large + "." + pick(w.Rand, "points", "big", "amount")
	highest.Max = w.large + ".big"
	def.Include = map[string]query.Include{"count": count, "sum": sum, "max": highest}
	return def
}

// randomQueries returns the queries that a [trial] follows.
func (w *workspace) randomQueries() []query.Definition {
	all := []query.Definition{w.board("board"), w.list("l1"), w.list("l2"), w.list("l3"), w.list("l4"), w.totals("t1"), w.totals("t2"), w.inbox("inbox")}
	if w.large != "" {
		all = append(all, w.overLarge("large"))
	}
	return all
}

// includes returns includes of up to so many levels for the rows of a table.
func (w *workspace) includes(parent string, levels int, hasInput bool) map[string]query.Include {
	all := map[string]query.Include{}
	for i := range 1 + w.IntN(pick(w.Rand, 2, 3)) {
		inc, table, toOne := w.relation(parent)
		inc.Where = w.includeWhere(table, hasInput)
		kind := pick(w.Rand, "one", "many", "many", "many", "count", "count", "sum", "sum", "min", "max")
		if toOne {
			kind = "one"
		}
		if kind == "one" && inc.By != "" && !toOne { // for one, By would name the parent's column
			inc.On = map[string]string{inc.By: "id"}
			inc.By = ""
		}
		number := table + "." + pick(w.Rand, "points", "big", "amount")
		switch kind {
		case "one":
			inc.One = table
		case "many":
			inc.Many = table
			inc.Limit = pick(w.Rand, 0, 1, 2)
			if table == w.large {
				inc.Limit = 2
			}
		case "count":
			inc.Count = table
		case "sum":
			inc.Sum = number
		case "min":
			inc.Min = pick(w.Rand, number, table+".title")
		case "max":
			inc.Max = number
		}
		if kind == "one" || kind == "many" {
			inc.Columns = w.columns()
			if !toOne {
				inc.Order = w.order()
			}
			if levels > 1 && w.IntN(2) == 0 {
				inc.Include = w.includes(table, levels-1, hasInput)
			}
		}
		all[fmt.Sprint("i", i)] = inc
	}
	return all
}

// junctions are the values of [query.Include.Through], by parent and related table.
var junctions = map[[2]string][3]string{
	{"issue", "label"}:    {"issue_label", "issue_id", "label_id"},
	{"label", "issue"}:    {"issue_label", "label_id", "issue_id"},
	{"project", "person"}: {"member", "project_id", "person_id"},
	{"person", "project"}: {"member", "person_id", "project_id"},
}

// relation returns an include that only says how a random table is joined to the parent. toOne
// means that the parent refers to it.
func (w *workspace) relation(parent string) (inc query.Include, table string, toOne bool) {
	for {
		table = pick(w.Rand, entityTables...)
		ref := pick(w.Rand, references...)
		j, linked := junctions[[2]string{parent, table}]
		switch {
		case linked && w.IntN(6) == 0:
			visible := pick(w.Rand, "", "", "VISIBLE ")
			return query.Include{Through: fmt.Sprintf("%s%s (%s, %s)", visible, j[0], j[1], j[2])}, table, false
		case ref.table == parent && ref.target == table && w.IntN(2) == 0:
			return query.Include{By: ref.column}, table, true
		case ref.table == table && ref.target == parent:
			return query.Include{By: ref.column}, table, false
		}
	}
}

func (w *workspace) includeWhere(table string, hasInput bool) string {
	if w.IntN(2) == 0 {
		return ""
	}
	conditions := []string{"points < 3", "points < 3", "points >= parent.points", "coalesce(points, 0) < 3"}
	if hasInput && w.idType(table) == w.idType("project") {
		conditions = append(conditions, "id <> $p")
	}
	if slices.Contains(columnsOf(table), "person_id") {
		conditions = append(conditions, "person_id IN (SELECT person_id FROM member WHERE project_id = "+w.idLiteral(1)+")")
	}
	if !w.shareable || w.IntN(4) == 0 {
		conditions = append(conditions, "points <> $actor.id", "points = $actor.id")
	}
	return w.withTitle(pick(w.Rand, conditions...))
}

// totals returns a query with values, and perhaps groups.
func (w *workspace) totals(name string) query.Definition {
	def := query.Definition{Name: name, Values: map[string]string{}}
	for def.Entity != "issue" && def.Entity != "comment" {
		def.Entity, def.Where = w.root()
	}
	functions := []string{"count(*)", "count(points)", "sum(points)", "sum(big)", "sum(amount)", "sum(amount)"}
	if w.IntN(3) == 0 {
		functions = append(functions, "min(points)", "max(big)", "max(amount)", "min(title)")
	}
	for i := range 1 + w.IntN(4) {
		def.Values[fmt.Sprint("x", i)] = pick(w.Rand, functions...)
	}
	def.Group = pick(w.Rand, nil, nil, []string{"person_id"}, []string{"points", "person_id"}, []string{"amount"}, []string{"title"})
	if def.Group != nil {
		def.Order = pick(w.Rand, "", "x0", "x0 DESC", def.Group[0]+" DESC")
		def.Limit = pick(w.Rand, 0, 0, 2)
	}
	return def
}

// oracleSQL writes queries as plain SQL that returns JSON, independently of the compiler. All
// scalars are cast to text, so that they are compared to the digit.
type oracleSQL struct {
	*workspace
	aliases int
	// filtersTables means that a rule applies also where a query names the table, as a policy does.
	filtersTables bool
}

// forAll returns a statement with a row for each actor and input, in the order of [askIndex].
func (o *oracleSQL) forAll(expression string) string {
	var asks []string
	for _, actor := range workspaceActors {
		for _, input := range workspaceInputs {
			asks = append(asks, fmt.Sprintf("SELECT %d AS actor, %s AS p", actor, o.idLiteral(input)))
		}
	}
	expression = strings.NewReplacer("$actor.id", "ask.actor", "$p", "ask.p", "$now", "CURRENT_TIMESTAMP").Replace(expression)
	return "SELECT CAST(" + expression + " AS text) FROM (" + strings.Join(asks, " UNION ALL ") + ") ask ORDER BY ask.actor, ask.p"
}

func askIndex(actor, input int) int {
	return slices.Index(workspaceActors, actor)*len(workspaceInputs) + slices.Index(workspaceInputs, input)
}

// visible returns a FROM and a WHERE for the rows of an entity that the actor may see.
func (o *oracleSQL) visible(entity string) string {
	return " FROM " + entity + " WHERE (" + cmp.Or(o.expand(o.rules[entity]), "TRUE") + ")"
}

// expand replaces each VISIBLE by a subquery.
func (o *oracleSQL) expand(rule string) string {
	rule = strings.ReplaceAll(rule, " IN VISIBLE", o.joinCollation()+" IN VISIBLE")
	return visibleCall.ReplaceAllStringFunc(rule, func(call string) string {
		return "(SELECT id" + o.visible(strings.TrimPrefix(call, "VISIBLE ")) + ")"
	})
}

// joinCollation follows the left side of a comparison between a reference and its key.
func (o *oracleSQL) joinCollation() string {
	if o.joinsExactly {
		return " COLLATE BINARY"
	}
	return ""
}

var bareTable = regexp.MustCompile(` FROM \w+ WHERE`)

// where returns the condition of a query or an include.
func (o *oracleSQL) where(condition string) string {
	if o.filtersTables {
		condition = bareTable.ReplaceAllStringFunc(condition, func(from string) string {
			return " FROM (SELECT *" + o.visible(strings.Fields(from)[1]) + ") " + o.alias() + " WHERE"
		})
	}
	return "(" + cmp.Or(condition, "TRUE") + ")"
}

func (o *oracleSQL) alias() string {
	o.aliases++
	return fmt.Sprint("t", o.aliases)
}

// object returns a JSON object of columns and includes.
func (o *oracleSQL) object(alias, table string, columns []string, includes map[string]query.Include) string {
	var members []string
	for _, column := range columns {
		members = append(members, fmt.Sprintf("'%s', CAST(%s.%[1]s AS text)", column, alias))
	}
	for _, name := range slices.Sorted(maps.Keys(includes)) {
		members = append(members, "'"+name+"', "+o.include(alias, table, includes[name]))
	}
	if o.engine != row.PostgreSQL {
		return "json_object(" + strings.Join(members, ", ") + ")"
	}
	return "json_build_object(" + strings.Join(members, ", ") + ")"
}

// array returns a JSON array with an object for each row of a SELECT.
func (o *oracleSQL) array(object, rows, alias string) string {
	if o.engine != row.PostgreSQL {
		return "json((SELECT json_group_array(" + object + ") FROM (" + rows + ") " + alias + "))"
	}
	return "(SELECT coalesce(json_agg(" + object + "), '[]') FROM (" + rows + ") " + alias + ")"
}

// keyOrder returns the terms that break ties among the rows of a table.
func (o *oracleSQL) keyOrder(table string) []string {
	key := []string{"id"}
	if slices.Contains(o.keyedByLink, table) {
		refs := referencesOf(table)
		key = []string{refs[0].column, refs[1].column}
	}
	order := slices.Clone(key)
	for _, column := range key {
		if o.sharesKeys {
			order = append(order, column+" COLLATE BINARY")
		}
	}
	return order
}

func (o *oracleSQL) orderAndLimit(order string, key []string, limit int) string {
	lastTerm := order[strings.LastIndex(order, ",")+1:]
	if o.engine == row.MySQL && strings.Contains(lastTerm, " DESC") { // The key follows that direction.
		key = []string{strings.Join(key, " DESC, ") + " DESC"}
	}
	terms := slices.DeleteFunc(append([]string{order}, key...), func(term string) bool { return term == "" })
	if len(terms) == 0 {
		return ""
	}
	// Without a limit, SQLite may ignore the order of a subquery.
	return fmt.Sprint(" ORDER BY ", strings.Join(terms, ", "), " LIMIT ", cmp.Or(limit, 1_000_000))
}

func shownColumns(table string, chosen []string) []string {
	if chosen == nil {
		return columnsOf(table)
	}
	return append([]string{"id"}, chosen...)
}

// related returns a FROM and a WHERE for the rows that an include relates to a parent.
func (o *oracleSQL) related(parent, parentTable string, inc query.Include) string {
	kind, table, _ := inc.Target()
	var link string
	equals := o.joinCollation() + " = "
	switch {
	case inc.Through != "":
		j := junctions[[2]string{parentTable, table}]
		links := " FROM " + j[0] + " WHERE TRUE"
		if o.filtersTables || strings.HasPrefix(inc.Through, "VISIBLE ") {
			links = o.visible(j[0])
		}
		link = "id" + o.joinCollation() + " IN (SELECT " + j[2] + links + " AND " + j[1] + equals + "parent.id)"
	case inc.On != nil:
		link = slices.Collect(maps.Keys(inc.On))[0] + equals + "parent.id"
	case kind == "one":
		link = "id" + equals + "parent." + inc.By
	default:
		link = inc.By + equals + "parent.id"
	}
	return o.visible(table) + strings.ReplaceAll(" AND "+link+" AND "+o.where(inc.Where), "parent.", parent+".")
}

func (o *oracleSQL) aggregate(parent, parentTable string, inc query.Include) string {
	kind, table, column := inc.Target()
	if kind == "one" { // An order names the id of such an include.
		return "(SELECT id" + o.related(parent, parentTable, inc) + o.orderAndLimit(inc.Order, o.keyOrder(table), 1) + ")"
	}
	return "(SELECT " + kind + "(" + cmp.Or(column, "*") + ")" + o.related(parent, parentTable, inc) + ")"
}

func (o *oracleSQL) include(parent, parentTable string, inc query.Include) string {
	kind, table, _ := inc.Target()
	if kind != "one" && kind != "many" {
		return "CAST(" + o.aggregate(parent, parentTable, inc) + " AS text)"
	}
	from := o.related(parent, parentTable, inc)
	alias := o.alias()
	object := o.object(alias, table, shownColumns(table, inc.Columns), inc.Include)
	if kind == "many" {
		return o.array(object, "SELECT *"+from+o.orderAndLimit(inc.Order, o.keyOrder(table), inc.Limit), alias)
	}
	return "(" + o.array(object, "SELECT *"+from+o.orderAndLimit(inc.Order, o.keyOrder(table), 1), alias) + " -> 0)"
}

// result returns a statement for the results of a query.
func (o *oracleSQL) result(def query.Definition) string {
	if def.Where == searchWhere { // All titles are one letter, and so equally relevant.
		def.Where = "title = 'B'"
		def.Order = strings.TrimPrefix(def.Order, "relevance DESC, ")
	}
	alias := o.alias()
	from := o.visible(def.Entity) + " AND " + o.where(def.Where)
	if !def.Derived() {
		object := o.object(alias, def.Entity, shownColumns(def.Entity, def.Columns), def.Include)
		rows, order := "SELECT *"+from, def.Order
		if direction, byInclude := strings.CutPrefix(order, "i0"); byInclude {
			parent := o.alias()
			rows = "SELECT *, " + o.aggregate(parent, def.Entity, def.Include["i0"]) + " AS sort FROM (" + rows + ") " + parent
			order = "sort" + strings.TrimPrefix(direction, ".id")
		}
		limit := def.Limit
		if def.Page.Size > 0 {
			limit = def.Page.Size + 1
		}
		return o.forAll(o.array(object, rows+o.orderAndLimit(order, o.keyOrder(def.Entity), limit), alias))
	}
	names, list := slices.Clone(def.Group), slices.Clone(def.Group)
	for _, name := range slices.Sorted(maps.Keys(def.Values)) {
		names = append(names, name)
		value := def.Values[name]
		if o.engine == row.MySQL && value == "min(title)" { // MySQL sorts it by the column's collation.
			value += " COLLATE NOCASE"
		}
		list = append(list, value+" AS "+name)
	}
	if def.Group != nil {
		key := def.Group
		if o.engine == row.PostgreSQL && key[0] == "title" { // a key breaks ties by its bytes
			key = []string{`title COLLATE "C"`}
		}
		if o.engine == row.MySQL && key[0] == "title" {
			key = []string{"title COLLATE BINARY"}
		}
		from += " GROUP BY " + strings.Join(def.Group, ", ") + o.orderAndLimit(def.Order, key, def.Limit)
	}
	return o.forAll(o.array(o.object(alias, "", names, nil), "SELECT "+strings.Join(list, ", ")+from, alias))
}

// versions returns a statement for the versions of rows that each actor may see, as in [versionOf].
// It leaves out the bulk of a large table.
func (o *oracleSQL) versions() string {
	var selects []string
	for _, table := range entityTables {
		selects = append(selects, fmt.Sprintf("SELECT '%s ' || id || ' ' || v AS version%s AND CAST(id AS integer) < %d", table, o.visible(table), firstBulkID))
	}
	return o.forAll(o.array("version", strings.Join(selects, " UNION ALL "), o.alias()))
}

// rowOf returns the table and the id of a version.
func rowOf(version string) string { return version[:strings.LastIndex(version, " ")] }

func versionOf(table string, object map[string]any) string {
	return fmt.Sprint(table, " ", object["id"], " ", object["v"])
}
