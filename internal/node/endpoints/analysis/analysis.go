// Package analysis finds the rows on which the result of an application's statement depends.
//
// It gives each use of a table some keys, so that a row which matches none of them cannot affect
// the result. For example,
//
//	SELECT * FROM tasks LEFT JOIN comments ON task_id = tasks.id WHERE team_id = $1 AND NOT done
//
// depends only on the tasks whose team_id is $1, and on the comments whose task_id leads to such a
// task. The second key has a [Path] with one join.
//
// One tolerant parser serves all databases. It collects only facts that must hold: equalities and
// lists, through AND, OR, joins and subqueries. It leaves out every other condition, which can only
// make a key match more rows. If a statement may depend on anything but the rows of its tables, its
// plan says so in [Plan.Gaps].
package analysis

import (
	"slices"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
)

// Table is a table with what is known about the values of its columns.
type Table struct {
	*row.Table
	// Profiles has one element for each column.
	Profiles []Profile
	// Sampled is the number of rows in which the distinct values were counted.
	Sampled int
	// HasPolicies means that row-level security may read any of its columns.
	HasPolicies bool
}

// Profile describes the values of a column.
type Profile struct {
	IsUnique bool
	// IsSearchable means that rows can be looked up by the column at little cost.
	IsSearchable bool
	// Distinct is the number of different values in the sample.
	Distinct int
}

// Plan is what a statement reads and writes, whatever its parameters. It must not be changed.
type Plan struct {
	// Names are the tables and views that it reads, as it names them. A schema may be empty.
	Names []row.Name
	// Gaps say what else it may depend on.
	Gaps []Gap
	// ReadsClock means that its result may change with time.
	ReadsClock bool
	// Write is nil unless it inserts or updates.
	Write *Write

	keys    []key
	columns map[row.Name]Columns // for each table of a key
	// marks is the number of question marks that stand for parameters.
	marks   int
	dialect *sqldialect.Dialect
}

// Gap is something that a statement depends on and that no key follows.
type Gap struct {
	// Function is the name of a function that may read tables. It is empty for SQL that the parser
	// does not know.
	Function string
}

// Write is what a statement changes in a table.
type Write struct {
	Name    row.Name
	Inserts bool
	Columns []string // those that it sets in existing rows
}

// maxSteps bounds the work for parsing a statement, and again for choosing its keys.
const maxSteps = 200_000

// analyzer holds the state of one analysis.
type analyzer struct {
	*Plan
	describe func(row.Name) *Table
	uses     []*use
	steps    int

	// words has the texts of all tokens, in lower case.
	words map[string]bool
	// takesRows has the tables whose columns the statement may read without naming them. takesAll
	// says that of every table.
	takesRows map[row.Name]bool
	takesAll  bool
}

// Analyze returns the plan of a statement. describe returns nil for a name that is no followed
// table. The plan has no keys for such a name, and no gap: the caller knows better why.
func Analyze(sql string, engine row.Engine, describe func(row.Name) *Table) *Plan {
	a := &analyzer{
		Plan:     &Plan{dialect: sqldialect.Of(engine), columns: map[row.Name]Columns{}},
		describe: describe, words: map[string]bool{}, takesRows: map[row.Name]bool{},
	}
	for _, statement := range a.lex(sql, engine).split(";") {
		a.statement(statement)
	}
	if a.isSpent() {
		a.giveUp()
	}
	a.steps = 0
	for _, u := range a.uses {
		if _, isKnown := a.columns[u.table.Name]; !isKnown {
			a.columns[u.table.Name] = a.namedColumns(u.table)
		}
		a.keys = append(a.keys, a.keysOf(u)...)
	}
	return a.Plan
}

func (a *analyzer) statement(ts terms) {
	switch {
	case len(ts) == 0, isControl(ts):
	case ts.isQuery():
		a.query(ts, nil, nil)
	case ts.has(0, "insert", "update", "delete"):
		a.takesAll = true // A trigger may compute what it returns from any column.
		a.write(ts)
	default:
		a.giveUp()
	}
}

// isControl reports whether a statement only begins, ends or configures a transaction.
func isControl(ts terms) bool {
	return ts.has(0, "begin", "start", "commit", "rollback", "savepoint", "release") ||
		ts.has(0, "set") && (ts.has(1, "transaction", "names") || ts.has(2, "transaction"))
}

// giveUp notes that a part of the statement is not understood. The analysis goes on, because the
// keys of the other parts still signal most changes at once.
func (a *analyzer) giveUp() { a.addGap(Gap{}) }

func (a *analyzer) addGap(g Gap) {
	const maxGaps = 8
	if len(a.Gaps) < maxGaps && !slices.Contains(a.Gaps, g) {
		a.Gaps = append(a.Gaps, g)
	}
}

func (a *analyzer) spend(steps int) { a.steps += steps }

func (a *analyzer) isSpent() bool { return a.steps > maxSteps }

// ColumnsOf returns the columns of a table that the statement may read.
func (p *Plan) ColumnsOf(table row.Name) Columns { return p.columns[table] }

// Size estimates the bytes of the plan.
func (p *Plan) Size() int {
	size := 200 + 50*len(p.Names)
	for _, columns := range p.columns {
		size += 50 + len(columns)
	}
	for _, k := range p.keys {
		size += 100 * len(k.path)
		for _, tested := range k.tests {
			size += 200 + 64*len(tested.values)
		}
	}
	return size
}
