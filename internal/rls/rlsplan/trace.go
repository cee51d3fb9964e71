package rlsplan

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/survey"
)

// tracer finds the [Tie] of each read of a table in some policies. It follows the same names as a
// [reach], but knows the origins of the values that are passed along, so it visits a function once
// for each combination of arguments.
//
// A missed read would be a missed revocation. So one read without a tie leaves its table without
// ties, and SQL that could hide a read, or change what a setting holds, leaves all tables without.
type tracer struct {
	pl      *planner
	names   *reach // only resolves names
	visited map[traced]bool

	ties   map[*survey.Table][]Tie
	untied map[*survey.Table]bool
	// doubtful means that no tie can be trusted.
	doubtful bool
	// collated means that a collation may make different texts equal, also through an argument.
	collated bool
}

// traced is one visit of a function, a view or the policies of a table.
type traced struct {
	object any
	frame  string
}

// maxTraced bounds the visits for one plan.
const maxTraced = 2000

// frame is where a text runs, with what is known about its names.
type frame struct {
	scope
	// qualifier is the name of the policy's table or of the function.
	qualifier string
	// values has the origins of columns, arguments and variables. Arguments are also there as $1.
	values map[string]origin
	// inView means that tables are read with the rights of a view's owner, who is unknown.
	inView bool
}

// newTracer returns a tracer that has followed the functions to which no name leads.
func (pl *planner) newTracer() *tracer {
	tr := &tracer{pl: pl, names: newReach(pl.db), visited: map[traced]bool{}, ties: map[*survey.Table][]Tie{}, untied: map[*survey.Table]bool{}}
	for _, o := range pl.db.Operators {
		tr.doubtful = tr.doubtful || slices.Contains([]string{"=", "->", "->>"}, o.Name)
		tr.callUnbound(o.FunctionSchema, o.Function, frame{})
	}
	return tr
}

// tie gives the dependencies of a plan their ties. trace has the tracer follow the plan's SQL.
func (pl *planner) tie(plan string, depends []Dependency, trace func(*tracer)) {
	if len(depends) == 0 {
		return
	}
	tr := pl.newTracer()
	// An observed table shows a read to which no name leads. Unless an operator or the like
	// explains it, more may be read in the same way.
	for _, name := range pl.Observed[plan] {
		tr.doubtful = tr.doubtful || !tr.untied[pl.db.Find(name)]
	}
	trace(tr)
	for i, d := range depends {
		t := pl.db.Find(d.Table)
		comparesText := func(tie Tie) bool {
			return columnFamily(t, tie.Column) == textFamily || tie.Via != Via{} // Its key may be a text.
		}
		if !tr.doubtful && !tr.untied[t] && !(tr.collated && slices.ContainsFunc(tr.ties[t], comparesText)) {
			depends[i].Ties = tr.ties[t]
		}
	}
}

// expression follows a condition that decides about the rows of a table.
func (tr *tracer) expression(t *survey.Table, condition string) {
	in := frame{qualifier: t.Table, values: map[string]origin{}}
	for name := range t.Columns {
		if f := columnFamily(t, name); f != noFamily {
			in.values[name] = origin{table: t.Name, column: name, family: f}
		}
	}
	tr.noteCollations(t)
	tr.follow(condition, in)
}

// readPolicies follows the policies that decide which rows of a table a client reads.
func (tr *tracer) readPolicies(t *survey.Table) {
	for _, p := range t.Policies {
		if t.RowSecurity && decidesReads(p) && p.Roles != 0 {
			tr.expression(t, p.Using)
		}
	}
}

// statement follows the policies and the functions of a statement, whose own reads of the tables
// that the compiler watches need no tie.
func (tr *tracer) statement(s *sqlinfo.RoleStatement) {
	in := frame{inView: true} // The statement may read its tables through views.
	for _, name := range s.Watched {
		if t := tr.pl.db.Find(name); t != nil {
			tr.innerPolicies(t, nil, in)
		}
	}
	for _, relation := range s.Unwatched {
		if t := tr.pl.db.Find(relation.Name); t != nil {
			tr.read(t, nil, in)
		} else {
			tr.doubtful = true
		}
	}
	for _, f := range s.Functions {
		tr.callUnbound(f.Schema, f.Table, frame{})
	}
	// Such a statement could change a setting, or pass a collation to a function.
	tr.collated = true
	tr.doubtful = tr.doubtful || slices.ContainsFunc(lexSQL(s.Trial), func(t sqltext.Token) bool {
		return slices.Contains(doubtfulFunctions, strings.ToLower(t.Text))
	})
}

func (tr *tracer) first(object any, in frame) bool {
	v := traced{object, fmt.Sprintf("%q %q %v %t", in.definer, in.path, in.values, in.inView)}
	if tr.visited[v] {
		return false
	}
	tr.visited[v] = true
	tr.doubtful = tr.doubtful || len(tr.visited) > maxTraced
	return !tr.doubtful
}

// doubtfulWords write, set, or read a table without FROM. So do the functions that follow.
var (
	doubtfulWords     = strings.Fields("insert update delete merge create call do execute set reset table into")
	doubtfulFunctions = strings.Fields(`set_config ts_stat ts_rewrite query_to_xml query_to_xml_and_xmlschema cursor_to_xml
		table_to_xml table_to_xml_and_xmlschema schema_to_xml schema_to_xml_and_xmlschema database_to_xml database_to_xml_and_xmlschema`)
)

// follow notes the reads of a text, and of all that it calls.
func (tr *tracer) follow(sql string, in frame) {
	b, ok := tr.parse(sql, in)
	if !ok {
		tr.doubtful = true
		return
	}
	for _, block := range b.blocks {
		for _, from := range block.sources {
			for _, t := range from.tables {
				tr.read(t, b.equalColumns(block, from, t), in)
			}
		}
	}
	for i := range b.text {
		name, qualified := nameAt(b.text, i), b.text.At(i-1).Is(".")
		switch {
		case name == "":
		case b.text.Has(i, doubtfulWords...), slices.Contains(doubtfulFunctions, name):
			tr.doubtful = true
		case b.text.Has(i, "collate"):
			tr.collated = true
		case b.text.At(i + 1).Is("("):
			schema := ""
			if qualified {
				schema = nameAt(b.text, i-2)
			}
			arguments := argumentsAt(b.text, i+1)
			for _, f := range tr.candidates(schema, name, len(arguments)) {
				tr.call(f, b.bind(f, arguments), in)
			}
		case qualified: // PostgreSQL takes t.name for name(t) if there is no such column.
			for _, f := range tr.candidates("", name, 1) {
				tr.call(f, nil, in)
			}
		}
	}
}

// read notes one read of a table or a view. equal has the origins of the columns that it fixes.
func (tr *tracer) read(t *survey.Table, equal map[string]origin, in frame) {
	if t.View != "" {
		inner := frame{scope: scope{definer: in.definer, path: in.path}, inView: true}
		if tr.first(t, inner) {
			tr.follow(t.View, inner)
		}
		return
	}
	tr.noteCollations(t)
	tr.noteTie(t, equal)
	tr.innerPolicies(t, withKeyedColumns(t, equal), in)
}

// innerPolicies follows the policies that apply to one read of a table.
func (tr *tracer) innerPolicies(t *survey.Table, equal map[string]origin, in frame) {
	inner := frame{scope: scope{definer: in.definer, path: in.path}, qualifier: t.Table, values: equal, inView: in.inView}
	bypassed := !in.inView && slices.Contains(t.Bypass, in.definer)
	if !t.RowSecurity || bypassed || !tr.first(t, inner) {
		return
	}
	for _, p := range t.Policies {
		if decidesReads(p) && (p.Roles != 0 || in.definer != "" || in.inView) {
			tr.follow(p.Using, inner)
		}
	}
}

// noteTie keeps the tie of a read that concerns the fewest results.
func (tr *tracer) noteTie(t *survey.Table, equal map[string]origin) {
	if len(equal) == 0 {
		tr.untied[t] = true
		return
	}
	var all []Tie
	for column, o := range equal {
		all = append(all, Tie{Column: column, Setting: o.setting, Path: o.path, Converted: o.converted, RowTable: o.table, RowColumn: o.column, Via: o.via})
	}
	breadth := func(tie Tie) int {
		switch {
		case slices.Equal(tie.Path, []string{"sub"}):
			return 0
		case tie.ToActor():
			return 1
		case tie.Via == Via{}:
			return 2
		}
		return 3
	}
	best := slices.MinFunc(all, func(a, b Tie) int { return cmp.Or(breadth(a)-breadth(b), cmp.Compare(a.Column, b.Column)) })
	if !slices.ContainsFunc(tr.ties[t], func(known Tie) bool { return reflect.DeepEqual(known, best) }) {
		tr.ties[t] = append(tr.ties[t], best)
	}
}

func (tr *tracer) noteCollations(t *survey.Table) {
	if t.Def == nil {
		return
	}
	for _, c := range t.Def.Columns {
		// The equality of citext and char(n) comes from the type, which no other argument takes on.
		declared := t.Columns[c.Name].Type
		ofType := strings.HasSuffix(declared, "citext") || strings.HasPrefix(declared, "character(")
		if c.Type.Kind == row.Text && c.Type.Collation == row.Custom && !ofType {
			tr.collated = true
		}
	}
}

// candidates returns the functions that a call with a number of arguments may mean.
func (tr *tracer) candidates(schema, name string, arguments int) (found []*survey.Function) {
	for i := range tr.pl.db.Functions {
		f := &tr.pl.db.Functions[i]
		if f.Name != name || schema != "" && f.Schema != schema {
			continue
		}
		if f.Modes || arguments <= len(f.Args) && arguments >= len(f.Args)-f.Optional {
			found = append(found, f)
		}
	}
	return found
}

// callUnbound follows the functions that have a name, with unknown arguments.
func (tr *tracer) callUnbound(schema, name string, in frame) {
	for i := range tr.pl.db.Functions {
		if f := &tr.pl.db.Functions[i]; f.Name == name && f.Schema == schema {
			tr.call(f, nil, in)
		}
	}
}

// harmlessSettings are those that a function may set without affecting a tie.
var harmlessSettings = strings.Fields("search_path row_security statement_timeout")

// enter returns the frame of a function's body.
func (in frame) enter(f *survey.Function, arguments map[string]origin) frame {
	body := scope{function: f, definer: cmp.Or(f.Definer, in.definer), path: f.Path(in.path)}
	return frame{scope: body, qualifier: f.Name, values: arguments}
}

func (tr *tracer) call(f *survey.Function, arguments map[string]origin, in frame) {
	body := in.enter(f, arguments)
	if !tr.first(f, body) {
		return
	}
	for _, setting := range f.Settings {
		name, _, _ := strings.Cut(setting, "=")
		tr.doubtful = tr.doubtful || !slices.Contains(harmlessSettings, name)
	}
	switch f.Language {
	case "sql", "plpgsql":
		tr.follow(f.Body, body)
		tr.follow(f.Defaults, frame{scope: scope{definer: in.definer, path: in.path}})
	case "c", "internal": // One that is not IMMUTABLE may read tables, as crosstab does.
		tr.doubtful = tr.doubtful || !f.Immutable
	default:
		tr.doubtful = true
	}
}

// body is a text with its structure.
type body struct {
	text sqltext.Tokens
	frame
	tracer *tracer
	blocks []*block
	// variables are the names that PL/pgSQL may take for a variable in place of a column.
	variables map[string]bool
	depth     int // of the calls whose results are being traced
}

// parse reports false unless it knows each relation that the text reads.
func (tr *tracer) parse(sql string, in frame) (_ *body, ok bool) {
	tokens, err := sqltext.Lex(sql, sqltext.PostgreSQL)
	if err != nil {
		return nil, false
	}
	b := &body{frame: in, tracer: tr}
	b.text = tokens.WithoutComments()
	if in.function != nil && in.function.Language == "plpgsql" {
		b.bindVariables()
	}
	if b.blocks, ok = selectBlocks(b.text); !ok {
		return nil, false
	}
	for _, block := range b.blocks {
		for _, from := range block.sources {
			if !b.resolve(from) {
				return nil, false
			}
		}
	}
	return b, true
}

// resolve finds the tables that a source may mean. It reports false for a relation that the survey
// lacks, such as a partition, whose rows are those of another table.
func (b *body) resolve(from *source) bool {
	if from.name == "" {
		return true
	}
	from.tables = b.tracer.names.find(from.schema, from.name, b.scope)
	if from.schema == "" && definesQuery(b.text, from.name) {
		from.opaque = true
		return true
	}
	shadowed := slices.ContainsFunc(b.tracer.pl.db.Shadows, func(n row.Name) bool { return n.Table == from.name })
	return len(from.tables) > 0 && !shadowed
}
