// Package analysis finds the rows on which the result of an application's statement depends.
//
// It gives each use of a table some keys, so that a row which matches none of them cannot affect
// the result. For example,
//
//	SELECT * FROM tasks LEFT JOIN comments ON task_id = tasks.id WHERE team_id = $1 AND NOT done
//
// depends only on the open tasks whose team_id is $1, and on the comments whose task_id leads to
// such a task. The second key has a [Path] with one join.
//
// One tolerant parser serves all databases. It collects only facts that must hold: equalities and
// lists, through AND, OR, joins and subqueries. It leaves out every other condition, which can only
// make a key match more rows. If a statement may depend on anything but the rows of its tables, its
// plan says so in [Plan.Gaps].
package analysis

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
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
	References  []Reference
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
	// Actions has everything that it may write.
	Actions []Action
	// Calls has the names that it takes for harmless, although the application may have a function
	// of that name.
	Calls map[string]bool
	// Steps measures the work of the analysis.
	Steps int

	keys    []key
	columns map[row.Name]Columns // for each table of a key
	// required has columns without which the database would reject the statement.
	required map[row.Name][]string
	// optional has the parameters that it tests with IS NULL.
	optional []int
	params   int // their number
	dialect  *sqldialect.Dialect
}

// Gap is something that a statement depends on and that no key follows.
type Gap struct {
	// Function is the name of a function that may read tables. It is empty for SQL that the parser
	// does not know.
	Function string
	// Construct describes such SQL without quoting a value. It may be empty.
	Construct string
}

// Write is what a statement changes in a table.
type Write struct {
	Name    row.Name
	Inserts bool
	Columns []string // those that it sets in existing rows
}

// Action is a write that a repetition of its statement would make again.
type Action struct {
	// Name is zero if the parser cannot tell what is written.
	Name row.Name
	// Columns are all that an update or an upsert sets in existing rows. Other writes have none.
	Columns          []string
	Inserts, Deletes bool
}

// maxSteps bounds the work for parsing a statement, again for choosing its keys, and again for
// binding its parameters.
const maxSteps = 200_000

// analyzer holds the state of one analysis.
type analyzer struct {
	*Plan
	describe func(row.Name) *Table
	uses     []*use
	steps    int
	notNull  map[int]bool // by parameter
	// mentions counts names, in lower case.
	mentions map[string]int
	// children has, for each table, those to which it leaves the signals for its inserts.
	children map[row.Name][]row.Name

	// words has the texts of all tokens, in lower case.
	words map[string]bool
	// takesRows has the tables whose columns the statement may read without naming them. takesAll
	// says that of every table.
	takesRows map[row.Name]bool
	takesAll  bool
}

// Analyze returns the plan of a statement. describe returns nil for a name that is no followed
// table. The plan has no keys for such a name, and no gap: the caller knows better why. With
// the result of [Plan.NotNull], the plan holds only while those parameters have values.
func Analyze(sql string, engine row.Engine, describe func(row.Name) *Table, notNull ...int) *Plan {
	a := &analyzer{
		Plan: &Plan{
			Calls: map[string]bool{}, dialect: sqldialect.Of(engine),
			columns: map[row.Name]Columns{}, required: map[row.Name][]string{},
		},
		notNull: map[int]bool{}, mentions: map[string]int{}, children: map[row.Name][]row.Name{},
		describe: describe, words: map[string]bool{}, takesRows: map[row.Name]bool{},
	}
	for _, param := range notNull {
		a.notNull[param] = true
	}
	ts := a.lex(sql, engine)
	a.countMentions(ts)
	for _, statement := range ts.Split(";") {
		a.statement(statement)
	}
	if a.isSpent() {
		a.giveUp()
	}
	a.Steps = a.steps
	a.steps = 0
	for _, u := range a.uses {
		if _, isKnown := a.columns[u.table.Name]; !isKnown {
			a.columns[u.table.Name] = a.namedColumns(u.table)
		}
		a.keys = append(a.keys, a.keysOf(u)...)
	}
	a.Steps += a.steps
	return a.Plan
}

func (a *analyzer) statement(ts sqltext.Tokens) {
	switch {
	case len(ts) == 0, isControl(ts), a.isSetting(ts):
	case isQuery(ts):
		if ts.Has(0, "with") && hasWrite(ts) {
			a.Actions = append(a.Actions, Action{})
		}
		a.query(ts, nil, nil)
	case ts.Has(0, "insert", "update", "delete"):
		a.takesAll = true // A trigger may compute what it returns from any column.
		a.write(ts)
	default:
		if !ts.Has(0, readingCommands...) {
			a.Actions = append(a.Actions, Action{})
		}
		a.addGap(Gap{Construct: "a command other than SELECT, INSERT, UPDATE or DELETE"})
	}
}

// isControl reports whether a statement only begins, ends or configures a transaction.
func isControl(ts sqltext.Tokens) bool {
	return ts.Has(0, "begin", "start", "commit", "rollback", "savepoint", "release") ||
		ts.Has(0, "set") && (ts.Has(1, "transaction", "names") || ts.Has(2, "transaction"))
}

// decisiveWords in a SET choose tables or roles, change what SQL means, or begin another statement.
var decisiveWords = strings.Fields(`search_path schema role authorization session_authorization
	sql_mode standard_conforming_strings transform_null_equals statement (`)

// isSetting reports whether a statement only sets or shows a setting on which no key depends.
func (a *analyzer) isSetting(ts sqltext.Tokens) bool {
	if ts.Has(0, "show") { // MySQL also shows tables and their sizes.
		return a.dialect.TypedParams || ts.Contains("variables") && !ts.Contains("where")
	}
	isDecisive := func(t sqltext.Token) bool { return slices.Contains(decisiveWords, strings.ToLower(t.Text)) }
	return ts.Has(0, "set") && !slices.ContainsFunc(ts, isDecisive)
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

// spendOn counts a pass over some tokens, each of which costs less than a step.
func (a *analyzer) spendOn(ts sqltext.Tokens) { a.spend(len(ts) / 8) }

func (a *analyzer) isSpent() bool { return a.steps > maxSteps }

// ColumnsOf returns the columns of a table that the statement may read.
func (p *Plan) ColumnsOf(table row.Name) Columns { return p.columns[table] }

// MayRead reports whether the statement could also run on a namesake of a table, which has some
// columns.
func (p *Plan) MayRead(table row.Name, columns []string) bool {
	return !slices.ContainsFunc(p.required[table], func(name string) bool { return !slices.Contains(columns, name) })
}

// Size estimates the bytes of the plan.
func (p *Plan) Size() int {
	size := 400 + 50*(len(p.Names)+len(p.Calls)) + 8*len(p.optional)
	for table, columns := range p.columns {
		size += 100 + len(columns) + 16*len(p.required[table])
	}
	for _, k := range p.keys {
		size += 100 * len(k.path)
		for _, tested := range k.tests {
			size += 200 + 64*len(tested.values)
		}
	}
	return size
}
