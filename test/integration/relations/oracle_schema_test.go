package relations_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
)

// workspace is an issue tracker with random constraints, replica identities and rules. Unlike a
// [world], it has the shapes that the engine shares and maintains without reading: rules that an
// input pins, foreign keys, junction tables and exact sums.
type workspace struct {
	*rand.Rand
	engine row.Engine
	setup  []string          // creates and fills the tables
	rules  map[string]string // by entity
	// shareable means that the actor matters only through memberships, so that gates often apply.
	shareable bool
	// raises is the code with which the helper of evaluated policies refuses strangers, if it does.
	raises string
	// large names the table that also has rows with the ids from firstBulkID on, if any.
	large      string
	longBodies bool
	// sharesKeys means that ids are texts such as '1' and '1 ', which only primary keys tell apart.
	// It leaves out people, because a group of such ids has no defined spelling.
	sharesKeys bool
	// hasExactKeys changes that, so that only the references ignore the padding.
	hasExactKeys bool
	// joinsExactly means that such ids have foreign keys, which includes and IN VISIBLE follow.
	joinsExactly bool
	// timed means that each table has [endsColumn], which its entity hides.
	timed bool
	// keyedByLink has the junction tables whose primary key is their two references. Their ids can
	// repeat.
	keyedByLink []string
	// stamp counts the statements that write. Each stores it in the column v of its rows.
	stamp  int
	issues int // that newIssue has made
}

// reference is a column that holds the id of another row, with or without a foreign key.
type reference struct{ table, column, target string }

var (
	// entityTables are in an order in which they can be filled.
	entityTables   = []string{"person", "project", "label", "issue", "comment"}
	junctionTables = []string{"member", "issue_label"}
	// idRange is the highest id of each table. A quarter of the ids is free at first.
	idRange    = map[string]int{"person": 5, "project": 4, "label": 5, "issue": 16, "comment": 32, "member": 12, "issue_label": 32}
	references = []reference{
		{"label", "project_id", "project"},
		{"issue", "project_id", "project"},
		{"issue", "person_id", "person"},
		{"issue", "parent_id", "issue"},
		{"comment", "issue_id", "issue"},
		{"comment", "person_id", "person"},
		{"member", "project_id", "project"},
		{"member", "person_id", "person"},
		{"issue_label", "issue_id", "issue"},
		{"issue_label", "label_id", "label"},
	}
	// dataColumns are in every table, beside id, v and its references.
	dataColumns = []string{"title", "points", "big", "amount", "body"}
	// longBody is stored apart from its row by PostgreSQL, whose feed then omits it from updates.
	longBody = strings.Repeat("x", 2100)
)

const firstBulkID = 1000

func referencesOf(table string) []reference {
	return slices.DeleteFunc(slices.Clone(references), func(ref reference) bool { return ref.table != table })
}

func columnsOf(table string) []string {
	columns := append([]string{"id", "v"}, dataColumns...)
	for _, ref := range referencesOf(table) {
		columns = append(columns, ref.column)
	}
	return columns
}

func initialRows(table string) int { return idRange[table] * 3 / 4 }

func newWorkspace(r *rand.Rand, engine row.Engine, shareable bool) *workspace {
	w := &workspace{Rand: r, engine: engine, shareable: shareable, longBodies: r.IntN(5) == 0}
	w.generate()
	return w
}

// generate chooses the rules and the setup.
func (w *workspace) generate() {
	r, engine := w.Rand, w.engine
	w.chooseRules()
	constrained := pick(r, 0, 50, 100) // the percentage of references that have a foreign key
	if w.sharesKeys && constrained > 0 {
		constrained = 100
		w.joinsExactly = true
	}
	full := pick(r, 0, 50, 100)
	tables := slices.Concat(entityTables, junctionTables)
	var afterwards []string
	for _, table := range tables {
		afterwards = append(afterwards, w.createTable(table, constrained)...)
		if engine == row.PostgreSQL && w.longBodies {
			w.setup = append(w.setup, "ALTER TABLE "+table+" ALTER body SET STORAGE EXTERNAL")
		}
		if engine == row.PostgreSQL && r.IntN(100) < full {
			w.setup = append(w.setup, "ALTER TABLE "+table+" REPLICA IDENTITY FULL")
		}
	}
	for _, table := range tables {
		for id := 1; id <= initialRows(table); id++ {
			existing := map[string]string{}
			for _, ref := range referencesOf(table) {
				most := initialRows(ref.target)
				if ref.target == table {
					most = id
				}
				existing[ref.column] = fmt.Sprint(w.lowID(most))
			}
			w.setup = append(w.setup, w.insert(table, id, existing))
			if w.hasSharedKeys(table) && w.IntN(2) == 0 {
				w.setup = append(w.setup, w.insert(table, idRange[table], existing))
			}
		}
	}
	if !w.sharesKeys { // The bulk is a range of numbers.
		w.addBulk()
	}
	w.raises = pick(r, "", "", "raise_exception", "insufficient_privilege", "no_data_found")
	if engine == row.PostgreSQL { // a table with pending checks cannot be altered
		w.setup = append(w.setup, "SET CONSTRAINTS ALL IMMEDIATE")
	}
	w.setup = append(w.setup, afterwards...)
}

func (w *workspace) chooseRules() {
	const memberships = "(SELECT project_id FROM member WHERE person_id = $actor.id"
	const inProject = "project_id IN VISIBLE project"
	const colleague = "id IN (SELECT person_id FROM member WHERE " + inProject + ")"
	w.rules = map[string]string{
		"project": pick(w.Rand,
			"id IN "+memberships+")",
			"id IN "+memberships+")",
			"id IN "+memberships+" AND points > 0)",
			"EXISTS (SELECT 1 FROM member m WHERE m.project_id = project.id AND m.person_id = $actor.id)",
			"points = 1 OR id IN "+memberships+")",
			"id IN "+memberships+") AND NOT EXISTS (SELECT 1 FROM label l WHERE l.project_id = project.id AND l.points = $actor.id)",
		),
		"issue": pick(w.Rand,
			inProject, inProject, inProject,
			"project_id IN "+memberships+")",
			inProject+" AND (points < 4 OR points IS NULL)",
			inProject+" AND (points < 3 OR person_id = $actor.id)",
			inProject+" OR person_id = $actor.id",
		),
		"comment":     pick(w.Rand, "", "issue_id IN VISIBLE issue", "issue_id IN VISIBLE issue", "issue_id IN VISIBLE issue AND (points < 3 OR person_id = $actor.id)"),
		"issue_label": pick(w.Rand, "", "issue_id IN VISIBLE issue", "points < 3", "label_id IN VISIBLE label"),
		"member":      pick(w.Rand, inProject, "person_id = $actor.id"),
		"label":       pick(w.Rand, "", "", inProject),
		"person":      pick(w.Rand, "", "", "", colleague),
	}
	if !w.shareable && w.IntN(4) == 0 { // only the database can decide this rule
		w.rules["project"] = "id IN " + memberships + " AND coalesce(points, 1) > 0)"
	}
	if w.shareable {
		w.rules["issue"] = pick(w.Rand, inProject, "project_id IN "+memberships+")", inProject+" AND (points < 4 OR points IS NULL)")
		w.rules["comment"] = pick(w.Rand, "", "issue_id IN VISIBLE issue", "issue_id IN VISIBLE issue")
		w.rules["issue_label"] = pick(w.Rand, "", "issue_id IN VISIBLE issue", "points < 3")
		w.rules["label"] = pick(w.Rand, "", inProject, inProject+" AND (points < 4 OR points = $actor.id)")
		w.rules["person"] = pick(w.Rand, "", "points < 4", colleague, colleague, "points < 3 OR id = $actor.id", "points < 4 AND "+colleague)
	}
	for _, entity := range []string{"project", "issue", "label"} {
		w.rules[entity] = w.withTitle(w.rules[entity])
	}
}

// createTable adds a table to the setup, and returns the statements that follow its rows.
func (w *workspace) createTable(table string, constrained int) (afterwards []string) {
	collation, amountAndBody := "NOCASE", "amount numeric, body text"
	switch w.engine {
	case row.PostgreSQL:
		collation = `"und-x-icu"` // only the database knows this order
	case row.MySQL:
		collation, amountAndBody = "utf8mb4_unicode_ci", "amount decimal(10,3), body mediumtext"
	}
	keyType := w.idType(table)
	if w.hasExactKeys {
		keyType = strings.TrimSuffix(keyType, " COLLATE RTRIM")
	}
	parts := []string{"id " + keyType + " NOT NULL, v integer NOT NULL, title text COLLATE " + collation + ", points integer, big bigint, " + amountAndBody}
	key := "id"
	refs := referencesOf(table)
	junction := slices.Contains(junctionTables, table)
	if junction && w.IntN(3) > 0 { // otherwise a link can exist twice
		key = refs[0].column + ", " + refs[1].column
		w.keyedByLink = append(w.keyedByLink, table)
	}
	if w.sharesKeys {
		key = strings.ReplaceAll(key, "id", "id COLLATE BINARY")
	}
	for _, ref := range refs {
		column := ref.column + " " + w.idType(ref.target)
		actions := []string{"", "ON DELETE CASCADE ON UPDATE CASCADE", "ON DELETE CASCADE ON UPDATE CASCADE"}
		if junction {
			column += " NOT NULL"
		} else {
			actions = append(actions, "ON DELETE SET NULL")
		}
		target := " REFERENCES " + ref.target + " " + pick(w.Rand, actions...) + pick(w.Rand, "", " DEFERRABLE INITIALLY DEFERRED")
		if w.engine == row.MySQL {
			target = strings.TrimSuffix(target, " DEFERRABLE INITIALLY DEFERRED")
		}
		switch {
		case w.IntN(100) >= constrained:
		case w.engine == row.PostgreSQL && w.IntN(6) == 0:
			// A constraint that is not validated leaves children whose parent can come later.
			orphan := w.insert(table, idRange[table], referencesTo(table, ref.column, idRange[ref.target]))
			afterwards = slices.Insert(afterwards, 0, orphan)
			afterwards = append(afterwards, "ALTER TABLE "+table+" ADD FOREIGN KEY ("+ref.column+")"+target+" NOT VALID")
		default:
			column += target
		}
		parts = append(parts, column)
		afterwards = append(afterwards, fmt.Sprintf("CREATE INDEX %s_%s ON %[1]s (%[2]s)", table, ref.column))
		if w.joinsExactly { // Without it, the oracle's own statements take minutes.
			afterwards = append(afterwards, fmt.Sprintf("CREATE INDEX %s_%s_exact ON %[1]s (%[2]s COLLATE BINARY)", table, ref.column))
		}
	}
	w.setup = append(w.setup, fmt.Sprintf("CREATE TABLE %s (%s, PRIMARY KEY (%s))", table, strings.Join(parts, ", "), key))
	return afterwards
}

func (w *workspace) hasSharedKeys(table string) bool { return w.sharesKeys && table != "person" }

func (w *workspace) idType(table string) string {
	if w.hasSharedKeys(table) {
		return "text COLLATE RTRIM"
	}
	return "integer"
}

// spell returns a literal for an id. With shared keys, it may be the second row of a low id.
func (w *workspace) spell(table string, id int) string {
	if w.hasSharedKeys(table) && id > initialRows(table) {
		return fmt.Sprintf("'%d '", w.lowID(idRange[table]))
	}
	return fmt.Sprint(id)
}

// referencesTo returns values for a table's references: id for one column, and 1 for the others.
func referencesTo(table, column string, id int) map[string]string {
	values := map[string]string{}
	for _, ref := range referencesOf(table) {
		values[ref.column] = "1"
	}
	values[column] = fmt.Sprint(id)
	return values
}

// addBulk may give one parent about as many children as the engine keeps in memory for an
// aggregate (200) or a watch (2,000), so that writes cross these bounds in both directions.
func (w *workspace) addBulk() {
	rows := pick(w.Rand, 192, 196, 400)
	switch n := w.IntN(32); {
	case n < 7:
		w.large = "comment"
	case n < 12:
		w.large = "issue"
	case n < 14:
		w.large = "issue"
		rows = 1996
		if !w.shareable { // The inner rows of gates and checks cross the bound of what memory keeps.
			w.rules["project"] += " AND EXISTS (SELECT 1 FROM issue i WHERE i.project_id = project.id AND i.v > 0)"
		}
	default:
		return
	}
	w.setup = append(w.setup, w.insertBulk(firstBulkID, firstBulkID+rows))
	if w.large == "issue" && w.IntN(2) == 0 {
		w.setup = append(w.setup, fmt.Sprint("INSERT INTO issue_label (id, v, issue_id, label_id) SELECT id, v, id, 1 FROM issue WHERE id >= ", firstBulkID))
	}
}

func (w *workspace) insertBulk(from, to int) string {
	w.stamp++
	return fmt.Sprintf(`WITH RECURSIVE n(i) AS (SELECT %d UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		INSERT INTO %s (id, v, title, points, big, amount, %s, person_id) SELECT i, %d, 'c', i %% 5, i, 0.25, 1, 1 + i %% 3 FROM n WHERE TRUE ON CONFLICT DO NOTHING`,
		from, to, w.large, referencesOf(w.large)[0].column, w.stamp)
}

// lowID returns an id up to most. Low ones are likelier, because the inputs name them.
func (w *workspace) lowID(most int) int { return 1 + w.IntN(min(most, pick(w.Rand, 2, most, most))) }

// value returns a random literal for a column.
func (w *workspace) value(table, column string) string {
	for _, ref := range referencesOf(table) {
		if ref.column == column && (slices.Contains(junctionTables, table) || w.IntN(10) > 0) {
			return w.spell(ref.target, w.lowID(idRange[ref.target]))
		}
	}
	if !slices.Contains(dataColumns, column) || w.IntN(7) == 0 {
		return "NULL"
	}
	switch column {
	case "title":
		return pick(w.Rand, "'a'", "'B'", "'c'", "'D'", "'é'", "'_f'")
	case "body":
		if w.longBodies && w.IntN(2) == 0 {
			return "'" + longBody + "'"
		}
		return "''"
	case "points":
		return fmt.Sprint(w.IntN(5))
	case "big":
		if w.engine == row.PostgreSQL && w.IntN(4) == 0 {
			return "9223372036854775807" // two of them overflow 64 bits
		}
		return pick(w.Rand, "1", "-7", "4294967296", "9007199254740993", "-9007199254740993")
	}
	if w.engine == row.PostgreSQL && w.IntN(8) == 0 {
		return pick(w.Rand, "'NaN'", "0.1", "0.00000000000000000000001", "123456789012345678901234567890")
	}
	// No two are equal, so min and max have one spelling. SQLite adds them exactly as floats.
	return pick(w.Rand, "3", "1.5", "-1.50", "0.25", "7.000", "-0.125", "0.00")
}

// insert returns a statement that inserts a row with the given values, and random ones otherwise.
func (w *workspace) insert(table string, id int, given map[string]string) string {
	w.stamp++
	columns := columnsOf(table)
	values := []string{w.spell(table, id), fmt.Sprint(w.stamp)}
	for _, column := range columns[2:] {
		value, ok := given[column]
		if !ok {
			value = w.value(table, column)
		}
		values = append(values, value)
	}
	return fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s) ON CONFLICT DO NOTHING", table, strings.Join(columns, ", "), strings.Join(values, ", "))
}

func (w *workspace) update(table, column, value, where string) string {
	w.stamp++
	return fmt.Sprintf("UPDATE %s SET v = %d, %s = %s WHERE %s", table, w.stamp, column, value, where)
}

// id returns an id that a table may or may not have.
func (w *workspace) id(table string) int {
	linked := table == "issue_label" && w.large == "issue"
	if (table == w.large || linked) && w.IntN(2) == 0 {
		return firstBulkID + w.IntN(210)
	}
	return 1 + w.IntN(idRange[table])
}

// transaction returns random writes. They may violate a constraint.
func (w *workspace) transaction() string {
	var statements []string
	for range pick(w.Rand, 1, 1, 1, 2, 4) {
		statements = append(statements, w.change()...)
	}
	if w.IntN(4) == 0 {
		statements = slices.Insert(statements, w.IntN(len(statements)+1), w.changeMembership())
	}
	return strings.Join(statements, "; ")
}

// newIssue inserts an issue with children and an id that was never used. Many of them move a window
// on, so that it has to let go of the includes of the rows that leave.
func (w *workspace) newIssue() string {
	id := 100 + w.issues
	w.issues++
	statements := []string{w.insert("issue", id, map[string]string{"project_id": "1"})}
	return strings.Join(append(statements, w.insertChildren("issue", id)...), "; ")
}

// changeMembership grants or revokes a project that an input names, for one of the actors.
func (w *workspace) changeMembership() string {
	project, person := fmt.Sprint(pick(w.Rand, workspaceInputs...)), fmt.Sprint(pick(w.Rand, workspaceActors...))
	where := "project_id = " + project + " AND person_id = " + person
	switch w.IntN(8) {
	case 0, 1:
		return "DELETE FROM member WHERE " + where
	case 2:
		column := pick(w.Rand, "points", "project_id", "person_id")
		return w.update("member", column, w.value("member", column), where)
	}
	return w.insert("member", w.id("member"), map[string]string{"project_id": project, "person_id": person})
}

// change returns the statements of one random change.
func (w *workspace) change() []string {
	table := pick(w.Rand, "issue", "issue", "issue", "issue", "comment", "comment", "comment", "issue_label", "issue_label", "label", "person", "project")
	if w.large != "" && w.IntN(4) == 0 {
		table = w.large
	}
	id := w.id(table)
	byID := "id = " + w.spell(table, id)
	if w.sharesKeys {
		byID += " COLLATE BINARY"
	}
	column := pick(w.Rand, columnsOf(table)[2:]...)
	switch n := w.IntN(32); {
	case n < 7:
		return []string{w.insert(table, id, nil)}
	case n < 16:
		return []string{w.update(table, column, w.value(table, column), byID)}
	case n < 18:
		return []string{"DELETE FROM " + table + " WHERE " + byID}
	case n < 20:
		return append(w.deleteChildren(table, id), "DELETE FROM "+table+" WHERE "+byID)
	case n < 22: // the children stay, unless a foreign key removes them
		return []string{"DELETE FROM " + table + " WHERE " + byID, w.insert(table, id, nil)}
	case n < 25:
		return append([]string{w.insert(table, id, nil)}, w.insertChildren(table, id)...)
	case n < 27:
		return append(w.insertChildren(table, id), w.insert(table, id, nil))
	case n < 28:
		return []string{w.update(table, "id", w.spell(table, w.id(table)), byID)}
	case n < 29:
		return []string{w.update(table, column, w.value(table, column), fmt.Sprint("id < 100 AND points = ", w.IntN(5)))}
	case n < 30 && w.large != "":
		from := firstBulkID + w.IntN(210)
		return []string{pick(w.Rand, w.insertBulk(from, from+8), fmt.Sprintf("DELETE FROM %s WHERE id BETWEEN %d AND %d", w.large, from, from+8))}
	case n < 31:
		return []string{"SAVEPOINT s; " + w.update(table, column, w.value(table, column), byID) + "; ROLLBACK TO s; RELEASE s"}
	}
	return []string{w.changeMembership()}
}

func (w *workspace) deleteChildren(table string, id int) (statements []string) {
	for _, ref := range references {
		if ref.target == table && table != "project" { // that would empty the results for long
			statements = append(statements, fmt.Sprintf("DELETE FROM %s WHERE %s = %d AND id < %d", ref.table, ref.column, id, firstBulkID))
		}
	}
	return statements
}

func (w *workspace) insertChildren(table string, id int) (statements []string) {
	for _, ref := range references {
		if ref.target == table && w.IntN(3) > 0 {
			statements = append(statements, w.insert(ref.table, w.id(ref.table), map[string]string{ref.column: fmt.Sprint(id)}))
		}
	}
	return statements
}
